// SPDX-License-Identifier: AGPL-3.0-or-later

/** Collects the evidence about one machine from its Talos API and its cluster. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import type { OutcomeBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { NOSPACE } from "../../../resources/cluster/etcd_database.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { ownApiServer } from "../../shared/kubernetes_target.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import { type Evidence, isBooted } from "./checks.ts";
import { readSharedPlacement } from "./shared_placement.ts";
import { hasShrunk } from "./workloads.ts";
import { waitsForServices } from "./machine_faults.ts";

/** The calls that provide evidence. None of them changes anything. */
export interface EvidencePorts {
  readonly talos: Pick<TalosApi, "readComponents" | "etcdStatus">;
  readonly kubernetes: Pick<KubernetesApi, "readNodeEvidence" | "health" | "list">;
  readonly clock: Pick<Clock, "nowMs">;
}

/** The machine to collect evidence about. */
export interface Subject {
  readonly isControlPlane: boolean;
  readonly live: LiveStatus | undefined;
  readonly target: TalosTarget | undefined;
  /** Absent for a cluster without control planes. */
  readonly cluster: KubernetesTarget | undefined;
  /** Also collects the outcomes: for a new baseline, or to compare them with this one. */
  readonly baseline?: OutcomeBaseline | "new" | undefined;
  /** Accepts evidence that only watches have confirmed for this long, in ms. */
  readonly maxAgeMs: number;
  /** Called when one of those watches reports a change. */
  readonly onChange?: (() => void) | undefined;
}

/** The deadline of one call, in ms. A machine that is slower counts as unreachable for now. */
const CALL_MS = 5_000;

/** Collects evidence. A failed call is evidence too, so only an abort throws. */
export async function collectEvidence(
  ports: EvidencePorts,
  { isControlPlane, live, target, cluster, baseline, maxAgeMs, onChange }: Subject,
  signal: AbortSignal,
): Promise<Evidence> {
  if (target === undefined || !isBooted(live)) return { isControlPlane, live, components: "" };
  const { talos, kubernetes } = ports;
  const asText = (error: unknown): string => {
    if (signal.aborted) throw error;
    return formatError(error);
  };
  const options = { signal, timeoutMs: CALL_MS };
  const outcomes = baseline === "new" ? "before" : baseline && "after";
  const wanted = {
    outcomes,
    maxAgeMs,
    onChange,
    withPendingServices: waitsForServices(live),
  } as const;
  const [components, etcd] = await Promise.all([
    talos.readComponents(target, isControlPlane, { ...options, ...wanted }).catch(asText),
    isControlPlane ? talos.etcdStatus(target, options).catch(asText) : undefined,
  ]);
  const evidence = { isControlPlane, live, components, etcd };
  if (typeof components === "string" || cluster === undefined) return evidence;
  const api = isControlPlane ? ownApiServer(cluster, target.address) : cluster;
  const { nodename, registersNode, staticPods } = components;
  const daemonSets = baseline === "new" ? [] : baseline?.daemonSets;
  const { applications, scheduling } = typeof baseline === "object" ? baseline : {};
  const pods = staticPods.map(({ name }) => name);
  const query = { node: nodename, daemonSets, applications, pods };
  // A full etcd stores no heartbeat and no mirror pod, and only a change can raise its quota. The
  // alarm fails the check `etcd`, so the machine is never healthy on this evidence, only no worse.
  const isFull = typeof etcd === "object" && etcd.alarms?.some(({ type }) => type === NOSPACE);
  const node = !registersNode || isFull
    ? undefined
    : nodename === ""
    ? "the machine has no node name"
    : await kubernetes.readNodeEvidence(api, query, { signal, maxAgeMs, onChange }).catch(asText);
  // Check /readyz after the mirror pod: once that pod is current, the previous API server can no
  // longer answer.
  const readyz = isControlPlane ? await kubernetes.health(api, { signal }) : undefined;
  if (
    typeof node !== "object" || typeof node.workloads !== "object" ||
    !hasShrunk(node.workloads.node, scheduling)
  ) return { ...evidence, node, readyz };
  const placement = await readSharedPlacement(ports, cluster, signal);
  signal.throwIfAborted();
  return { ...evidence, node: { ...node, workloads: { ...node.workloads, placement } }, readyz };
}
