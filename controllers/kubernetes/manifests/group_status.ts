// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies manifest groups to their cluster, and deletes their objects when a group is deleted.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, one, outside, parent, quiet, siblings } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { formatObjectName } from "../../../lib/lang/yaml/manifests.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../../proto/gen/omni/specs_pb.ts";
import { ConfigVerificationSpec_Phase as Phase } from "../../../proto/gen/batuta/verification_pb.ts";
import { CniVerification } from "../../../resources/config/config_verification.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerStatus } from "../../../resources/cluster/cluster_endpoint.ts";
import { ConfigSecret, selectSecrets } from "../../../resources/config/config_secret.ts";
import {
  isDryRun,
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
} from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { changesCni, CNI_SOURCES, findCniRisks, findUntestedCni } from "../../safety/risk/cni.ts";
import { findPruning } from "../../safety/risk/pruning.ts";
import { ACCEPTANCE, findRiskHold, type Risk } from "../../safety/risk_decision.ts";
import { findWriteBlocker } from "../write_blocker.ts";
import { type GroupPass, type GroupPorts, syncManifestGroup } from "./group_pass.ts";
import { digestOfGroup, isStatusOf } from "../../shared/group_digest.ts";
import { describeReleased, detailsOf, failureOfGroup } from "./group_progress.ts";
import { appliedBeforeMove, isMoving } from "./moved_group.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import { HOLDS } from "../../shared/holds.ts";

const INPUTS = {
  ...KUBERNETES_TARGET_INPUTS,
  cluster: parent(Cluster, LABEL_CLUSTER),
  holds: HOLDS,
  balancer: parent(LoadBalancerStatus, LABEL_CLUSTER),
  groups: quiet(siblings(KubernetesManifestGroup, LABEL_CLUSTER)),
  statuses: quiet(siblings(KubernetesManifestGroupStatus, LABEL_CLUSTER)),
  secrets: siblings(ConfigSecret, LABEL_CLUSTER),
  current: one(KubernetesManifestGroupStatus),
  acceptance: ACCEPTANCE,
};

const CNI_INPUTS = { cniSources: CNI_SOURCES, cniTest: one(CniVerification) };

interface GroupFacts extends FactsOf<typeof INPUTS> {
  readonly target: KubernetesTarget | undefined;
  readonly nowMs: number;
  readonly risks: readonly Risk[];
  /** The sync would change the CNI, and the probes have not run before it. */
  readonly lacksBaseline?: boolean;
}

type GroupPlan = Plan<typeof KubernetesManifestGroupStatus, GroupPass>;

/** A manifest group in mode `FULL` is applied again at this interval. @limit Clusters */
const DRIFT_MS = 5 * 60_000;

/** The longest time between two looks at a running Helm hook. */
const HOOK_POLL_MS = 5_000;

const HOLD_MS = 10_000;

/** A deleted manifest group tries to delete its objects for this long. @limit Clusters */
const REMOVAL_MS = 10 * 60_000;

export function manifestGroupStatusController(
  ports: GroupPorts & { readonly clock: Clock },
): Controller {
  return defineController({
    name: "kubernetes.ManifestGroupStatusController",
    primary: KubernetesManifestGroup,
    inputs: { ...INPUTS, ...CNI_INPUTS, nowMs: outside(() => ports.clock.nowMs()) },
    output: KubernetesManifestGroupStatus,
    plansTeardown: true,
    actTimeoutMs: 15 * 60_000,
    gather: async (group, reader, { inputs: { current, groups, cniTest } }) => {
      const isCniChange = changesCni(group, current, ports.manifestText);
      return {
        target: await findKubernetesTarget(group.metadata.labels[LABEL_CLUSTER] ?? "", reader),
        risks: [
          ...findPruning(group, current, groups, ports.manifestText).risks,
          ...await findCniRisks(group, current, ports.manifestText, reader),
          ...isCniChange ? findUntestedCni(group, cniTest?.spec) : [],
        ],
        lacksBaseline: isCniChange &&
          (cniTest?.spec.phase !== Phase.VERIFYING || cniTest.spec.sha256 !== digestOfGroup(group)),
      };
    },
    plan: planManifestGroup,
    act: async (group, pass, { signal }) => ({
      ...await syncManifestGroup(group, pass, ports, signal),
      syncedMs: ports.clock.nowMs(),
    }),
  });
}

function ageOf({ metadata }: ManifestGroup, nowMs: number): number {
  return nowMs - Number(metadata.updated?.seconds ?? 0) * 1_000;
}

/** Decides whether a sync is due. */
export function planManifestGroup(group: ManifestGroup, facts: GroupFacts): GroupPlan {
  if (group.metadata.phase === "running") return planPass(group, facts);
  const { cluster, current, target, nowMs } = facts;
  if (current?.spec.objects.some(({ state }) => state === "applied") && isMoving(group, facts)) {
    const { metadata: { labels }, spec } = current;
    if (cluster?.metadata.phase === "running") {
      return { kind: "write", labels, spec, retryAfterMs: 1_000 };
    }
  }
  if (cluster?.metadata.phase !== "running" || target === undefined) {
    return { kind: "destroy", reason: "its objects go with the cluster" };
  }
  const isFresh = current !== undefined && isStatusOf(group, current.spec);
  if (isFresh && current.spec.objects.length === 0 && current.spec.error === "") {
    return { kind: "destroy", reason: "it has no objects left" };
  }
  const writeBlocker = findWriteBlocker(facts);
  if (writeBlocker !== undefined) return writeBlocker;
  const plan = planPass(group, facts);
  if (ageOf(group, nowMs) > REMOVAL_MS && (isFresh || plan.kind === "wait")) {
    return { kind: "destroy", reason: "its objects could not be deleted in time" };
  }
  if (plan.kind !== "wait") return plan;
  const message =
    `${plan.reason.message}; after 10 minutes the group is deleted and leaves its objects behind (the Kubernetes objects of this manifest group stay in the cluster)`;
  return wait({ ...plan.reason, message }, {
    retryAfterMs: plan.retryAfterMs ?? 60_000,
  });
}

/** A group that skips objects must not look fully applied. */
function waitOfReleased(
  { released }: SpecOf<typeof KubernetesManifestGroupStatus>,
): { waiting?: Reason } {
  const objects = describeReleased(released);
  return objects === undefined ? {} : { waiting: KubernetesReason.ManifestsReleased(objects) };
}

function planPass(group: ManifestGroup, facts: GroupFacts): GroupPlan {
  const { cluster, balancer, current, target, groups, secrets, nowMs } = facts;
  const name = group.metadata.labels[LABEL_CLUSTER] ?? "";
  if (cluster?.metadata.phase !== "running") {
    return wait(
      cluster === undefined
        ? ClusterReason.ParentNotFound("cluster", name)
        : ClusterReason.ParentBeingDeleted("cluster"),
    );
  }
  const labels = { [LABEL_CLUSTER]: name };
  const objects = current === undefined ? appliedBeforeMove(group, facts) : [];
  if (objects.length > 0) return { kind: "write", labels, spec: { objects }, retryAfterMs: 0 };
  const { found, missing } = selectSecrets(group.metadata, secrets);
  if (missing !== undefined && group.metadata.phase === "running") {
    return wait(ConfigReason.SecretNotFound(missing));
  }
  const hold = findRiskHold(facts.risks, facts.acceptance);
  // Another group may be about to take the objects over, which triggers no reconcile.
  if (hold !== undefined) return wait(hold, { retryAfterMs: HOLD_MS });
  const sha256 = digestOfGroup(group, found);
  if (current?.spec.sha256 === sha256) {
    const { spec } = current;
    const open = spec.objects.filter(({ state }) => state !== "applied").map(formatObjectName);
    const failure = failureOfGroup(group, spec);
    const isDone = open.length === 0 && failure === undefined;
    if (isDone && group.spec.mode === Mode.ONE_TIME) return { kind: "write", labels, spec };
    const hook = spec.objects.find(({ state }) => state === "running");
    // Back off: a new CRD is served within seconds, but other failures tend to last.
    const pauseMs = isDone || isDryRun(group) && failure === undefined
      ? DRIFT_MS
      : Math.min(hook ? HOOK_POLL_MS : 60_000, Math.max(1_000, ageOf(group, spec.syncedMs) / 4));
    const retryAfterMs = spec.syncedMs + pauseMs - nowMs;
    if (retryAfterMs > 0) {
      if (isDone) return { kind: "write", labels, spec, retryAfterMs, ...waitOfReleased(spec) };
      const reason = isDryRun(group)
        ? KubernetesReason.ManifestsDryRun(listedNames(open), detailsOf(group))
        : hook
        ? KubernetesReason.HelmHookRunning(formatObjectName(hook))
        : KubernetesReason.ManifestsBeingDeleted(listedNames(open));
      const failed = spec.objects.some(({ state }) => state === "failed")
        ? KubernetesReason.HelmHookFailed
        : KubernetesReason.ManifestsFailed;
      return wait(failure === undefined ? reason : failed(failure), {
        retryAfterMs,
      });
    }
  }
  if (target === undefined || !balancer?.spec.healthy) {
    return wait(ClusterReason.KubernetesAPINotReady());
  }
  if (facts.lacksBaseline) {
    return findWriteBlocker(facts) ?? wait(RolloutReason.WaitingForProbeBaseline("the CNI"));
  }
  const previous = current?.spec.objects ?? [];
  const isWhole = current?.spec.error === "" && previous.every(({ state }) => state === "applied");
  const appliedSha256 = isWhole ? current.spec.sha256 : current?.spec.appliedSha256 ?? "";
  const [kept, wasApplied] = [current?.spec.kept ?? [], appliedSha256 === sha256];
  const released = current?.spec.released;
  const action = { target, groups, secrets, previous, kept, released, wasApplied };
  return (isDryRun(group) ? undefined : findWriteBlocker(facts)) ??
    { kind: "write", labels, spec: { sha256, appliedSha256 }, action, retryAfterMs: 0 };
}
