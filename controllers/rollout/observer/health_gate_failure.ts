// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records a configuration that has failed in the health gate, with the component's log and the
 * suspect patches. The failure itself is the observer's.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  derived,
  type FactsOf,
  many,
  narrowed,
  one,
  outside,
  quiet,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { HealthGateFailureSpec_Evidence as Evidence } from "../../../proto/gen/batuta/incident_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfigStatus,
  MachineConfigDiff,
} from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { AppliedPatches, changedPatches } from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { LABEL_MACHINE } from "../../../resources/labels.ts";
import type { HistoryPort } from "../../shared/change_port.ts";
import { type HealthPorts, WATCHED_MS } from "../gate/gate.ts";
import { SLOT_STATE } from "../../safety/guards/slot_state.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { TARGET } from "../../shared/talos_target.ts";
import { type Diagnosis, planFailure } from "./failure_plan.ts";
import { type LogPorts, orNothing, readExcerpt } from "../../safety/evidence/component_log.ts";
import { findSuspects } from "./suspects.ts";
import { isFailedPhase } from "./phases.ts";
import { failedChecksOf } from "./verdict.ts";
import { isStaticPod } from "../../safety/evidence/crash_loops.ts";
import { type Excerpt } from "../../safety/evidence/log_excerpt.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

/** The external dependencies of this controller. */
export interface FailurePorts extends HealthPorts, LogPorts {
  readonly talos: HealthPorts["talos"] & LogPorts["talos"];
  readonly history: HistoryPort;
  readonly patchText: (patch: Resource<typeof ConfigPatch>) => string;
}

type Status = Resource<typeof ClusterMachineConfigStatus>;

const INPUTS = {
  status: one(ClusterMachineConfigStatus),
  current: quiet(one(HealthGateFailure)),
  observation: derived(
    { own: narrowed(MachineObservation, (spec) => isFailedPhase(spec?.phase) && spec) },
    ({ own }) => own?.spec,
  ),
  patches: quiet(one(AppliedPatches)),
  diffs: quiet(many(MachineConfigDiff, LABEL_MACHINE)),
  slotState: quiet(SLOT_STATE),
  live: quiet(LIVE_STATUS),
  target: quiet(TARGET),
};

type Facts = FactsOf<typeof INPUTS>;

export function healthGateFailureController(ports: FailurePorts): Controller {
  return defineController({
    name: "incident.HealthGateFailureController",
    // A finalizer on the status would restart the stabilization period, like any other write.
    primary: ClusterMachine,
    inputs: { ...INPUTS, nowMs: outside(() => ports.clock.nowMs()) },
    output: HealthGateFailure,
    plan: (_machine, facts) => planFailure(facts),
    act: async (_machine, diagnosis: Diagnosis, { facts, signal }) => ({
      ...await readFailureLog(ports, diagnosis, facts, signal),
      ...diagnosis.needsSuspects && facts.status &&
        { patches: suspectsOf(ports, facts.status, facts) },
    }),
  });
}

async function readFailureLog(
  ports: FailurePorts,
  { component, evidence }: Diagnosis,
  { target, live, observation }: Facts,
  signal: AbortSignal,
): Promise<Excerpt | undefined> {
  if (target === undefined || live === undefined) return undefined;
  const components = isStaticPod(component)
    ? await orNothing(
      ports.talos.readComponents(target, true, { signal, maxAgeMs: WATCHED_MS }),
      signal,
    )
    : undefined;
  return await readExcerpt(ports, target, {
    component,
    node: components?.nodename ?? "",
    pods: components?.staticPods ?? [],
    findings: failedChecksOf(observation),
    hasExited: evidence === Evidence.CRASH_LOOP,
  }, signal);
}

/** A machine keeps its slot through further changes, so its last good change is older than the slot. */
function suspectsOf(
  { history, patchText }: FailurePorts,
  { metadata, spec: { lastChange, clusterMachineConfigSha256 } }: Status,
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
  const isRecorded = patches?.spec.configSha256 === clusterMachineConfigSha256;
  return findSuspects({
    machine: metadata,
    history: history.list(),
    goodMs,
    changedMs,
    diff: [...untested, lastChange].map(({ diff }) => diff).join("\n"),
    changed: passed && pending ? changedPatches(passed, pending) : [],
    applied: passed && pending && isRecorded ? [...passed.ids, ...pending.ids] : undefined,
    earlier: current?.spec.patches ?? [],
    textOf: (bytes) => patchText({ metadata, spec: fromBinary(ConfigPatch.schema, bytes) }),
  });
}
