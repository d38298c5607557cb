// SPDX-License-Identifier: AGPL-3.0-or-later

/** Whether the Kubernetes API stays available while an operator takes a control plane down. @module */

import {
  describeFindings,
  mayServeApi,
  servesApi,
} from "../../../controllers/safety/evidence/checks.ts";
import { inspect } from "../../../controllers/rollout/gate/gate.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { healthReaderOf } from "./health.ts";
import type { Operation } from "./operation.ts";

/**
 * Why the API would stop; `undefined` if one of the remaining control planes serves it, or if the
 * machine itself does not. A control plane that is leaving the cluster does not count.
 */
export async function whyApiWouldStop(
  operation: Operation,
  remaining: readonly string[],
): Promise<string | undefined> {
  const { state, id, call } = operation;
  const reader = healthReaderOf(operation);
  const leaving = remaining.filter((machine) =>
    [peekResource(state, MachineSetNode, machine), peekResource(state, ClusterMachine, machine)]
      .some((resource) => resource?.metadata.phase === "tearingDown")
  );
  const staying = remaining.filter((machine) => !leaving.includes(machine));
  const [own = [], ...others] = await Promise.all(
    [id, ...staying].map((machine) =>
      inspect(machine, { ports: operation, reader, signal: call.signal })
    ),
  );
  if (!mayServeApi(own) || others.some(servesApi)) return undefined;
  const details = [
    ...others.map((findings, at) => `${staying[at]}: ${describeFindings(findings)}`),
    ...leaving.map((machine) => `${machine}: it is leaving the cluster`),
  ];
  return `it runs the only healthy API server (${details.join(", ")})`;
}
