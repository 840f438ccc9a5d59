//! EMQX's client library over QUIC: `flow PORT AUTHORITY.pem`. It subscribes on one data stream and publishes with
//! each QoS on another. It fails unless every message arrives on the stream of the subscription.
use flowsdk::mqtt_client::{commands::PublishCommand, engine::*, opts::MqttClientOptions, SubscribeCommand};
use rustls::pki_types::{pem::PemObject, CertificateDer};
use std::{error::Error, net::UdpSocket, time::{Duration, Instant}};

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().collect();
    let address = format!("127.0.0.1:{}", args[1]);
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_file(&args[2])?)?;
    #[allow(deprecated)] // only in newer releases of rustls 0.23
    let tls = rustls::ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
    let mut client = QuicMqttEngine::new(MqttClientOptions::builder().client_id("flow").peer(&address).build())?;
    let udp = UdpSocket::bind("127.0.0.1:0")?;
    udp.set_read_timeout(Some(Duration::from_millis(5)))?;
    client.connect(address.parse()?, "localhost", tls, Instant::now())?;

    let (mut subscribed_on, mut acknowledged, mut received, mut released) = (None, 0, 0, 0);
    let (began, mut datagram) = (Instant::now(), [0; 2048]);
    while (acknowledged, received, released) != (2, 3, 1) {
        if began.elapsed() > Duration::from_secs(60) {
            return Err(format!("timeout: {acknowledged} acknowledged, {received} received, {released} released").into());
        }
        for event in client.handle_tick(Instant::now()) {
            match event {
                MqttEvent::Connected(_) => {
                    let stream = client.open_data_stream()?;
                    client.subscribe_on(stream, SubscribeCommand::builder().add_topic("flow", 2).build().unwrap())?;
                    subscribed_on = Some(stream);
                }
                MqttEvent::Subscribed(_) => {
                    for qos in 0..=2 {
                        let message = PublishCommand::builder().topic("flow").payload("hello".to_string()).qos(qos);
                        client.publish(message.build().unwrap())?;
                    }
                }
                MqttEvent::Published(result) if result.qos > 0 => acknowledged += 1,
                MqttEvent::PublishReceived { stream, .. } => {
                    assert_eq!(stream, subscribed_on);
                    received += 1;
                }
                MqttEvent::PubRelReceived { stream, .. } => {
                    assert_eq!(stream, subscribed_on);
                    released += 1;
                }
                _ => {}
            }
        }
        for (to, bytes) in client.take_outgoing_datagrams() {
            udp.send_to(&bytes, to)?;
        }
        if let Ok((length, from)) = udp.recv_from(&mut datagram) {
            client.handle_datagram(datagram[..length].to_vec(), from, Instant::now());
        }
    }
    println!("1 passed, 0 failed");
    Ok(())
}
