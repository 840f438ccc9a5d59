/** Something that needs an operator's attention, as `status`, `/readyz` and the dashboard show it. */
export interface Problem {
  readonly code: string;
  /** What it concerns, such as a topic, an engine instance or a node. */
  readonly where: string;
  readonly detail: string;
}
