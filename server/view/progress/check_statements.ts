// SPDX-License-Identifier: AGPL-3.0-or-later

/** Words each probe as the statement that it tests. @module */

import {
  CHANGED_PEER,
  HEALTH_CHECK,
  JOB,
  WORKLOAD_PORT,
} from "../../../controllers/safety/probes/results.ts";
import type { Probe } from "../../../proto/gen/batuta/verification_pb.ts";

type Statements = Readonly<Record<string, (probe: Probe) => string>>;

const ANY_NAME = "outside names";

/** The probes on the pod network, by test. */
const OF_TEST: Statements = {
  "exec": () => "Running pods execute commands",
  "log": () => "Running pods keep their logs",
  "pod": ({ peer }) => `Pods reach pods on ${peer}`,
  "second-family": ({ peer }) => `Pods reach pods on ${peer} in the second address family`,
  [CHANGED_PEER]: ({ peer }) => `Pods reach pods on the changed node ${peer}`,
  "api-service": () => "Pods reach the Kubernetes API",
  "outside-address": ({ target }) => `Pods reach ${target}, outside the cluster`,
  "node-port": ({ peer }) => `Pods on ${peer} reach a NodePort of this node`,
  "listeners": () => "Pods reach the listening ports of this node",
  [WORKLOAD_PORT]: ({ target, peer }) => `Pods on ${peer || "this node"} reach ${portOf(target)}`,
  "new-pod": () => "New pods start",
  "new-service": ({ peer }) => `New pods reach a new Service on ${peer || "this node"}`,
  "api-name": ({ target }) => `Pods resolve ${target}`,
  "name": ({ target }) => `Pods resolve ${target || ANY_NAME}`,
  "node-resolver": ({ target }) =>
    `Running pods resolve ${target || ANY_NAME} through the node's DNS`,
  "new-node-resolver": ({ target }) =>
    `New pods resolve ${target || ANY_NAME} through the node's DNS`,
  [HEALTH_CHECK]: ({ healthCheck }) => `The health check ${healthCheck} passes from this node`,
};

const OF_KIND: Statements = {
  network: () => "Pods reach other nodes",
  dns: ({ target }) => `The machine resolves ${target || ANY_NAME}`,
  time: () => "The machine reaches its time server",
  container: () => "New containers start",
  pull: ({ target }) => `The machine pulls ${target || "images"}`,
  connect: ({ target, isFromWorker }) =>
    `${isFromWorker ? "Workers" : "Control planes"} reach ${
      target ? `port ${target}` : "the machine"
    }`,
  [JOB]: ({ target }) => `The health check ${target} passes`,
};

/** Words the ID of a `WorkloadPort`, which is `NAMESPACE/NAME/REVISION PLACE PORT`. */
function portOf(id: string): string {
  const [revision = "", place, port] = id.split(" ");
  const owner = revision.split("/").slice(0, 2).join("/");
  return `${place === "host" ? "host port" : "port"} ${port} of ${owner}`;
}

/** Such as "Pods reach pods on worker-2". */
export function statementOf(probe: Probe): string {
  return (OF_TEST[probe.test] ?? OF_KIND[probe.kind])?.(probe) ?? `The ${probe.kind} probe passes`;
}
