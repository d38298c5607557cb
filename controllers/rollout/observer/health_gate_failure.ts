// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Watches the machines that are in the health gate after a configuration change, and records a
 * failure with the component's log and the suspect patches. Other machines are not called.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, many, one, parent, quiet } from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfigStatus,
  MachineConfigDiff,
} from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { AppliedPatches, changedPatches } from "../../../resources/config/config_rollback.ts";
import { ConfigVerification } from "../../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER, LABEL_MACHINE } from "../../../resources/labels.ts";
import type { HistoryPort } from "../../shared/change_port.ts";
import { HEALTH_SOURCES, type HealthPorts, observe, WATCHED_MS } from "../gate/gate.ts";
import { SLOT_STATE } from "../../safety/guards/slot_state.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { BOOT, TARGET } from "../../shared/talos_target.ts";
import { advanceWatch, type Diagnosis, isInGate, planFailure, type Watch } from "./failure_plan.ts";
import { type LogPorts, orNothing, readExcerpt } from "../../safety/evidence/component_log.ts";
import { findSuspects } from "./suspects.ts";
import { isGateSuspended } from "../gate/return_plan.ts";

/** The external dependencies of this controller. */
export interface FailurePorts extends HealthPorts, LogPorts {
  readonly talos: HealthPorts["talos"] & LogPorts["talos"];
  readonly history: HistoryPort;
  readonly patchText: (patch: Resource<typeof ConfigPatch>) => string;
}

type Status = Resource<typeof ClusterMachineConfigStatus>;

// A machine in the gate is polled, so no input but its status triggers a reconcile.
const INPUTS = {
  status: one(ClusterMachineConfigStatus),
  current: quiet(one(HealthGateFailure)),
  verification: quiet(one(ConfigVerification)),
  patches: quiet(one(AppliedPatches)),
  diffs: quiet(many(MachineConfigDiff, LABEL_MACHINE)),
  kubernetes: quiet(parent(KubernetesStatus, LABEL_CLUSTER)),
  slotState: quiet(SLOT_STATE),
  live: quiet(LIVE_STATUS),
  boot: quiet(BOOT),
  target: quiet(TARGET),
  health: HEALTH_SOURCES,
};

type Facts = FactsOf<typeof INPUTS> & { readonly watch: NodeWatch | undefined };
type NodeWatch = Watch & { readonly key: string; readonly node: string };

export function healthGateFailureController(ports: FailurePorts): Controller {
  const watches = new Map<string, NodeWatch>();
  return defineController({
    name: "incident.HealthGateFailureController",
    // A finalizer on the status would restart the timeouts that count from its last write.
    primary: ClusterMachine,
    inputs: INPUTS,
    output: HealthGateFailure,
    gather: async ({ metadata: { id } }, reader, { inputs, signal }) => {
      const { status, target, live, boot, slotState } = inputs;
      const tolerated = slotState.slot?.tolerated ?? [];
      // A machine that has failed may recover while its next change waits.
      const isPending = status?.spec.applyingSha256
        ? inputs.current === undefined
        : status?.spec.preRebootBootId === boot;
      const isSuspended = isGateSuspended(inputs);
      if (!isInGate(status) || isPending || isSuspended || target === undefined) {
        watches.delete(id);
        return { tolerated, isSuspended, watch: undefined, nowMs: ports.clock.nowMs() };
      }
      const [{ evidence: { components }, observation }, exits] = await Promise.all([
        observe(ports, id, reader, signal, slotState.slot?.baseline, WATCHED_MS),
        live && orNothing(ports.talos.readServiceExits(target, { signal }), signal),
      ]);
      const { staticPods: pods = [], nodename: node = "", kubelet } = typeof components === "string"
        ? {}
        : components;
      const [key, nowMs] = [
        `${boot} ${status.spec.clusterMachineConfigSha256}`,
        ports.clock.nowMs(),
      ];
      const before = watches.get(id)?.key === key ? watches.get(id) : undefined;
      const others = inputs.kubernetes?.spec.nodes.filter(({ nodename }) => nodename !== node);
      const sample = {
        ...observation,
        exits,
        pods,
        isKubeletUnhealthy: kubelet?.isHealthy === false,
        areOthersReady: others !== undefined &&
          2 * others.filter(({ ready }) => ready).length >= others.length,
      };
      const next = advanceWatch(before, status, sample, { ...inputs, tolerated, nowMs });
      watches.set(id, { ...next, key, node });
      return { tolerated, isSuspended, watch: watches.get(id), nowMs };
    },
    plan: (_machine, facts) => planFailure(facts.status, facts),
    act: async (_machine, diagnosis: Diagnosis, { facts, signal }) => ({
      ...await readFailureLog(ports, diagnosis, facts, signal),
      ...diagnosis.isNew && facts.status && { patches: suspectsOf(ports, facts.status, facts) },
    }),
  });
}

function readFailureLog(
  ports: FailurePorts,
  { component, evidence }: Diagnosis,
  { target, watch }: Facts,
  signal: AbortSignal,
) {
  const hasExited = evidence === Evidence.CRASH_LOOP;
  return target && watch &&
    readExcerpt(ports, target, { ...watch.sample, node: watch.node, component, hasExited }, signal);
}

/** A machine keeps its slot through further changes, so its last good change is older than the slot. */
function suspectsOf(
  { history, patchText }: FailurePorts,
  { metadata, spec: { lastChange } }: Status,
  { diffs, slotState, current, patches }: Facts,
) {
  if (lastChange === undefined) return current?.spec.patches ?? [];
  const changedMs = instantMs(lastChange.time);
  const startMs = Math.min(
    ...[lastChange.time, slotState.slot?.since, current?.spec.since].flatMap((time) =>
      time ? instantMs(time) : []
    ),
  );
  const applied = diffs.map(({ metadata: { id }, spec: { diff } }) => (
    { diff, timeMs: Date.parse(id.slice(metadata.id.length + 1)) }
  ));
  const good = applied.findLast(({ timeMs }) => timeMs < startMs);
  const goodMs = good?.timeMs ?? instantMs(metadata.created);
  const untested = applied.filter(({ timeMs }) => timeMs > goodMs);
  const { passed, pending } = patches?.spec ?? {};
  return findSuspects({
    machine: metadata,
    history: history.list(),
    goodMs,
    changedMs,
    diff: [...untested, lastChange].map(({ diff }) => diff).join("\n"),
    changed: passed && pending ? changedPatches(passed, pending) : [],
    earlier: current?.spec.patches ?? [],
    textOf: (bytes) => patchText({ metadata, spec: fromBinary(ConfigPatch.schema, bytes) }),
  });
}
