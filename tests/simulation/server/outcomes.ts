// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds the evidence of the outcome checks, so that the health gate sees the conditions of a Node. @module */

import { readNodeWorkloads } from "../../../adapters/kubernetes/node_workloads.ts";
import type { TalosOutcomes } from "../../../talos/outcomes.ts";
import type { Ports } from "./ports.ts";
import type { World } from "../world/world.ts";

const NO_FAULTS: TalosOutcomes = {
  diagnostics: [],
  controllers: [],
  nodeSettings: [],
  staleAddresses: [],
};

/** As with the real APIs, only a call that asks for outcomes gets them. They list no pods. */
export function withOutcomes(ports: Ports, world: World): Ports {
  const { talos, kubernetes } = ports;
  const readComponents: typeof talos.readComponents = async (target, isControlPlane, options) => ({
    ...await talos.readComponents(target, isControlPlane, options),
    ...options?.outcomes && { outcomes: NO_FAULTS },
  });
  const readNodeEvidence: typeof kubernetes.readNodeEvidence = async (target, query, options) => {
    const evidence = await kubernetes.readNodeEvidence(target, query, options);
    const node = world.findNode(query.node)?.toObject();
    if (node === undefined || query.daemonSets === undefined) return evidence;
    return {
      ...evidence,
      workloads: await readNodeWorkloads(() => Promise.resolve(undefined), node, query.daemonSets),
    };
  };
  return {
    ...ports,
    talos: { ...talos, readComponents },
    kubernetes: { ...kubernetes, readNodeEvidence },
  };
}
