// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the checks of the health gate on each machine that answers but stays not ready, and records
 * the cause with the failing component's log. Other machines are not called.
 *
 * The diagnosis only informs people. It is not part of the machine's status, so that a slow call or
 * a new text neither delays that status nor restarts the timeouts that count from its last write.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { lookup, one, quiet } from "../../../lib/cosi/inputs.ts";
import { instantMs, type SpecOf } from "../../../lib/cosi/resource.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE,
} from "../../../resources/labels.ts";
import { MachineDiagnosis } from "../../../resources/machine/machine_diagnosis.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { normalize } from "../../../talos/config/convert/normalize.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import {
  describeFindings,
  type Evidence,
  type Finding,
  MAX_MESSAGE_LENGTH,
} from "../../safety/evidence/checks.ts";
import {
  HEALTH_SOURCES,
  type HealthPorts,
  type HealthReader,
  observe,
  WATCHED_MS,
} from "./gate.ts";
import { describeCause, findCause, lacksNetwork } from "./failure_cause.ts";
import { flannelPortOf } from "../../safety/config_risk/fields.ts";
import { CNI_WORKLOADS } from "../../safety/risk/cni.ts";
import { TARGET } from "../../shared/talos_target.ts";
import { type LogPorts, orNothing, readExcerpt } from "../../safety/evidence/component_log.ts";
import { componentOfCheck } from "../../safety/evidence/crash_loops.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";

/** A normal boot or restart ends sooner, and then costs no call. */
const DELAYS_MS: Partial<Record<Stage, number>> = {
  [Stage.RUNNING]: 15_000,
  [Stage.BOOTING]: 120_000,
};
/** The checks repeat after a tenth of the time since the failure began, within these limits. */
const POLL_MS = { least: 10_000, most: 60_000 };

/** The time until a machine is diagnosed: 0 if it is due, and `undefined` if it needs no diagnosis. */
export function dueInMs(
  spec: SpecOf<typeof ClusterMachineStatus>,
  nowMs: number,
): number | undefined {
  const { ready, stage, degradedSince, unreadySince = degradedSince } = spec;
  if (ready || !staysInCluster({ spec })) return undefined;
  const delayMs = DELAYS_MS[stage];
  if (unreadySince === undefined || delayMs === undefined) return undefined;
  return Math.min(delayMs, Math.max(0, instantMs(unreadySince) + delayMs - nowMs));
}

/** The cause. A CNI that is starting has a pod on the node, and so is not missing. */
export function diagnose(
  evidence: Evidence,
  findings: readonly Finding[],
  isFlannelOff: boolean,
): Reason | undefined {
  const known = findings.filter(({ isInconclusive }) => !isInconclusive);
  if (known.length === 0) return undefined;
  const workloads = typeof evidence.node === "object" ? evidence.node.workloads : undefined;
  if (isFlannelOff && lacksNetwork(evidence, findings) && typeof workloads === "object") {
    const agents = workloads.pods.filter(({ daemonSet, owner }) =>
      daemonSet && owner !== "kube-system/kube-proxy"
    );
    if (agents.length === 0) return MachineReason.CNIMissing();
    const failing = agents.find(({ owner, failingContainer }) =>
      failingContainer && CNI_WORKLOADS.test(owner.replace(/.*\//, ""))
    );
    if (failing) {
      return MachineReason.CNIFailing(`in pod ${failing.name}, ${failing.failingContainer}`);
    }
  }
  // Talos's list of failing services repeats the check of a component.
  const hasCause = componentOfCheck(known[0]?.check) !== "";
  return MachineReason.MachineNotReady(describeFindings(hasCause ? known.slice(0, 1) : known));
}

/** Only the configuration of a control plane says whether Talos deploys Flannel. */
async function readsNoFlannel(cluster: string, reader: HealthReader): Promise<boolean> {
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  const statuses = await reader.list(ClusterMachineConfigStatus, { labels });
  return deploysNoFlannel(statuses.map(({ spec }) => spec.redactedCurrentMachineConfig));
}

/** Whether all known configurations turn Flannel off. Without any, that is unknown. */
export function deploysNoFlannel(configs: readonly string[]): boolean {
  const known = configs.map((text) => parseDocuments(text)).filter(({ length }) => length > 0);
  return known.length > 0 && known.every((each) => flannelPortOf(normalize(each)) === undefined);
}

export function machineDiagnosisController(ports: HealthPorts & LogPorts): Controller {
  return defineController({
    name: "incident.MachineDiagnosisController",
    primary: ClusterMachineStatus,
    inputs: {
      current: quiet(one(MachineDiagnosis)),
      target: quiet(TARGET),
      configs: lookup(ClusterMachineConfigStatus),
      health: HEALTH_SOURCES,
    },
    outputs: MachineDiagnosis,
    primaryLabel: LABEL_MACHINE,
    keepsPrimary: false,
    isEager: false,
    gather: async ({ metadata: { id, labels }, spec }, reader, { inputs, signal }) => {
      const nowMs = ports.clock.nowMs();
      const delayMs = dueInMs(spec, nowMs);
      if (delayMs !== 0) return { found: undefined, retryAfterMs: delayMs };
      const tenthMs = (nowMs - instantMs(spec.unreadySince ?? spec.degradedSince)) / 10;
      const retryAfterMs = Math.min(POLL_MS.most, Math.max(POLL_MS.least, tenthMs));
      const first = await observe(id, { ports, reader, signal }, { maxAgeMs: WATCHED_MS });
      const isFlannelOff = lacksNetwork(first.evidence, first.observation.findings) &&
        await readsNoFlannel(labels[LABEL_CLUSTER] ?? "", reader);
      const { evidence, observation: { findings } } = isFlannelOff
        ? await observe(id, { ports, reader, signal }, { baseline: "new", maxAgeMs: WATCHED_MS })
        : first;
      const reason = diagnose(evidence, findings, isFlannelOff);
      const [{ components }, { current, target }] = [evidence, inputs];
      if (!reason || !target || typeof components === "string") {
        return { found: undefined, retryAfterMs };
      }
      const component = componentOfCheck(findings.find((each) => !each.isInconclusive)?.check);
      // A service that has not started has no log. Talos says what it waits for. From 1.15 on, the
      // boot ends without etcd.
      const services = spec.stage === Stage.BOOTING && component !== "" || component === "etcd"
        ? await orNothing(
          ports.talos.readComponents(target, false, { signal, withPendingServices: true }),
          signal,
        )
        : undefined;
      const event = services?.pendingServices?.find(({ id }) => id === component)?.message ?? "";
      const { code, message } = reason;
      const { staticPods: pods, nodename: node } = components;
      const failing = { component, findings, pods, node, hasExited: false };
      const isKnown = current?.spec.message === message && current.spec.log.length > 0 &&
        current.spec.errorLine !== "";
      const { log = [], errorLine = "" } =
        (isKnown ? current.spec : await readExcerpt(ports, target, failing, signal)) ?? {};
      const cause = findCause(evidence, findings, { component, log, event });
      const wait = oneLine(ports.redactLogLine(id, event)).slice(0, MAX_MESSAGE_LENGTH);
      const found = {
        code,
        message: describeCause(cause, component) ?? message,
        component,
        cause,
        log,
        errorLine: errorLine || wait,
      };
      return { found, retryAfterMs };
    },
    plan: ({ metadata: { id, labels } }, { found, retryAfterMs }) => ({
      kind: "write",
      outputs: new Map(
        found && [[id, { spec: found, labels: { [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "" } }]],
      ),
      ...retryAfterMs !== undefined && { retryAfterMs },
    }),
  });
}
