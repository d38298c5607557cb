// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the workloads that cannot move or have one replica left, in the plan of a requested reboot. @module */

import { findMachineNode } from "../../../controllers/rollout/disruption/machine_node.ts";
import { type ClusterPods, readClusterPods } from "../../../controllers/rollout/drain/replicas.ts";
import { readMachineSettings } from "../../../controllers/shared/machine_settings.ts";
import { withScales } from "../../../controllers/rollout/drain/scales.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { waitsForReplicas } from "../../../resources/cluster/disruption_budget.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { readerOf } from "../../view/preview/context.ts";
import { describeNode } from "../../view/preview/drains.ts";
import { startLookup } from "../../view/preview/lookup.ts";
import type { Operation } from "./operation.ts";

interface Reading {
  readonly cluster: string;
  readonly atMs: number;
  /** A string says why they are unknown. */
  readonly pods: ClusterPods | string;
}

/** A rolling reboot asks for the plan of each machine in turn, so they share a list for this long, in ms. */
const REUSE_MS = 10_000;

/** The last reading of each API client. */
const READINGS = new WeakMap<object, Reading>();

export async function predictPinned(
  { state, kubernetes, clock, id, cluster = "" }: Operation,
): Promise<string[]> {
  const settings = readMachineSettings(state, cluster, id);
  if (
    settings.drain === "none" ||
    !waitsForReplicas(settings, peekResource(state, RiskPolicy, RISK_POLICY_ID))
  ) return [];
  const node = await findMachineNode(
    { metadata: { id, labels: { [LABEL_CLUSTER]: cluster } } },
    readerOf(state),
  );
  if (node === undefined) return [];
  let reading = READINGS.get(kubernetes);
  if (reading?.cluster !== cluster || Math.abs(clock.nowMs() - reading.atMs) >= REUSE_MS) {
    const { list, signal, whyUnknown } = startLookup(kubernetes, node.cluster);
    const pods = await readClusterPods(list)
      .then((listed) =>
        withScales(listed, (path) => kubernetes.find(node.cluster, path, { signal }))
      )
      .catch(whyUnknown);
    reading = { cluster, atMs: clock.nowMs(), pods };
    READINGS.set(kubernetes, reading);
    const own = reading;
    // The pods of a large cluster must not stay in memory.
    AbortSignal.timeout(REUSE_MS).addEventListener(
      "abort",
      () => READINGS.get(kubernetes) === own && READINGS.delete(kubernetes),
    );
  }
  if (typeof reading.pods === "string") {
    return [`the workloads that cannot move are unknown, because ${reading.pods}`];
  }
  return describeNode(reading.pods, node.name, settings.exemptWorkloads, clock.nowMs());
}
