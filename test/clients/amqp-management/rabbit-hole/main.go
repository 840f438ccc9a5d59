// Makes the calls that Terraform's provider for RabbitMQ makes for each resource (create, read, update, delete), and
// prints the fields that the provider compares, one line per call.
package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path"

	rh "github.com/michaelklishin/rabbit-hole/v2"
)

const vhost, user = "terraform", "service"

type table = map[string]interface{}

func main() {
	c := must(rh.NewClient(os.Args[1], "guest", "guest"))

	status("create vhost")(c.PutVhost(vhost, rh.VhostSettings{Description: "managed", Tags: rh.VhostTags{"a", "b"}}))
	host := must(c.GetVhost(vhost))
	show("read vhost", host.Name, host.Description, host.Tags, host.Tracing, must(c.GetVhostLimits(vhost)))

	for _, tags := range []rh.UserTags{{"administrator", "mine"}, {}, {"monitoring", "management"}} {
		status("put user")(c.PutUser(user, rh.UserSettings{Password: "a-password", Tags: tags}))
		show("read user", must(c.GetUser(user)).Tags)
	}
	for _, wanted := range []rh.Permissions{{Configure: ".*", Write: ".*", Read: ".*"}, {Write: `^(amq\.gen.*|a_b)$`, Read: "^$"}} {
		status("put permissions")(c.UpdatePermissionsIn(vhost, user, wanted))
		show("read permissions", must(c.GetPermissionsIn(vhost, user)), must(c.ListPermissionsOf(user)))
	}
	status("put topic permissions")(c.UpdateTopicPermissionsIn(vhost, user, rh.TopicPermissions{Exchange: "amq.topic", Write: ".*", Read: ".*"}))
	show("read topic permissions", must(c.GetTopicPermissionsIn(vhost, user)))

	status("create exchange")(c.DeclareExchange(vhost, "events", rh.ExchangeSettings{Type: "headers", Durable: true, Arguments: table{"alternate-exchange": "rest"}}))
	exchange := must(c.GetExchange(vhost, "events"))
	show("read exchange", exchange.Name, exchange.Vhost, exchange.Type, exchange.Durable, exchange.AutoDelete, exchange.Arguments)
	arguments := table{"x-queue-type": "quorum", "x-max-length": 10, "mine": []interface{}{1.5, "two", true}}
	status("create queue")(c.DeclareQueue(vhost, "jobs", rh.QueueSettings{Durable: true, Arguments: arguments}))
	queue := must(c.GetQueue(vhost, "jobs"))
	show("read queue", queue.Name, queue.Vhost, queue.Durable, queue.AutoDelete, queue.Arguments)

	for _, arguments := range []table{{}, {"x-match": "any", "kind": "a"}} {
		binding := rh.BindingInfo{Vhost: vhost, Source: "events", Destination: "jobs", DestinationType: "queue", RoutingKey: "a b.#", Arguments: arguments}
		binding.PropertiesKey = must(url.PathUnescape(path.Base(must(c.DeclareBinding(vhost, binding)).Header.Get("Location"))))
		for _, found := range must(c.ListQueueBindingsBetween(vhost, "events", "jobs")) {
			show("read binding", found.PropertiesKey == binding.PropertiesKey, found.RoutingKey, found.Arguments)
		}
		status("delete binding")(c.DeleteBinding(vhost, binding))
	}

	// these differ between brokers, but must be readable
	must(c.Overview())
	must(c.ListQueues())
	must(c.ListConnections())
	must(c.ListChannels())
	must(c.ListConsumers())
	must(c.ListFeatureFlags())
	show("running", must(c.ListNodes())[0].IsRunning)
	alarms, hosts := must(c.HealthCheckAlarms()), must(c.HealthCheckVirtualHosts())
	show("health", alarms.Status, hosts.Status, must(c.HealthCheckProtocolListener(rh.AMQP091)).Status)

	status("delete queue")(c.DeleteQueue(vhost, "jobs"))
	status("delete exchange")(c.DeleteExchange(vhost, "events"))
	status("delete topic permissions")(c.ClearTopicPermissionsIn(vhost, user))
	gone(c.GetTopicPermissionsIn(vhost, user))
	status("delete permissions")(c.ClearPermissionsIn(vhost, user))
	gone(c.GetPermissionsIn(vhost, user))
	status("delete user")(c.DeleteUser(user))
	gone(c.GetUser(user))
	status("delete vhost")(c.DeleteVhost(vhost))
	gone(c.GetVhost(vhost))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func show(what string, values ...interface{}) {
	fmt.Println(what, string(must(json.Marshal(values))))
}

func status(what string) func(*http.Response, error) {
	return func(response *http.Response, err error) { show(what, must(response, err).StatusCode) }
}

func gone[T any](_ T, err error) {
	response, _ := err.(rh.ErrorResponse)
	show("read again", response.StatusCode)
}
