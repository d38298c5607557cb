// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The management API methods that run the checks before a Kubernetes upgrade and sync the bootstrap
 * manifests after it.
 *
 * @module
 */

import { durationMs } from "@bufbuild/protobuf/wkt";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { listDisabledObjects } from "../../../controllers/kubernetes/manifests/disabled_addons.ts";
import { KubernetesUpgradeManifestStatus } from "../../../resources/kubernetes/manifests.ts";
import {
  BOOTSTRAP_DRY_RUN,
  readBootstrapManifests,
} from "../../../controllers/kubernetes/manifests/bootstrap.ts";
import {
  differenceOf,
  pathOf,
  withoutSecretValues,
} from "../../../controllers/kubernetes/manifests/difference.ts";
import { readMembers } from "../../../controllers/kubernetes/upgrade/members.ts";
import { checkUpgrade } from "../../../controllers/kubernetes/upgrade/pre_checks.ts";
import type { Reader } from "../../../lib/cosi/reader.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { ClusterWatches } from "../../../adapters/kubernetes/cluster_watches.ts";
import type { ManifestApi } from "../../../adapters/kubernetes/manifests/manifest_api.ts";
import type { ObjectOutcome, SyncOptions } from "../../../adapters/kubernetes/manifests/sync.ts";
import {
  type KubernetesSyncManifestRequest,
  KubernetesSyncManifestResponse_ResponseType as ResponseType,
} from "../../../proto/gen/omni/management_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigSecret, valuesOf } from "../../../resources/config/config_secret.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { howToOffer } from "../../../resources/kubernetes/kubernetes_release.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import type { CallContext } from "../../../lib/rpc/grpc/service.ts";
import type { KubernetesCalls } from "../../../talos/kubernetes_calls.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ManagementHandlers } from "../../api/management.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";

export interface KubernetesUpgradeOptions {
  readonly authorizer: Authorizer;
  readonly reader: Reader<ResourceType>;
  readonly api: KubernetesApi;
  readonly watches: ClusterWatches;
  readonly manifests: ManifestApi;
  readonly calls: KubernetesCalls;
  readonly clock: Clock;
}

const ROLLOUT_MS = 5 * 60_000;

/** The adoption modes, indexed by the API's inventory policy enum. */
const ADOPTIONS = ["none", "unowned", "all"] as const;

/** The handlers of KubernetesUpgradePreChecks and KubernetesSyncManifests. */
export function kubernetesUpgradeHandlers(options: KubernetesUpgradeOptions): ManagementHandlers {
  return {
    kubernetesUpgradePreChecks: async ({ newVersion }, call) => {
      const { name } = await enter(options, call);
      const problems = await preCheck(
        options,
        name,
        newVersion.trim().replace(/^v/i, ""),
        call.signal,
      );
      return { ok: problems.length === 0, reason: problems.join("\n") };
    },
    kubernetesSyncManifests: (request, call) => sync(options, request, call),
  };
}

async function enter({ authorizer, reader }: KubernetesUpgradeOptions, call: CallContext) {
  const name = call.metadata.text("context") ?? "";
  authorizer.require(authorizer.principalOf(call), "Operator", name || undefined);
  if (name === "") {
    throw new CodedError(
      "invalidArgument",
      'The call names no cluster in its gRPC metadata "context"',
    );
  }
  const cluster = await reader.find(Cluster, name);
  const rollout = await reader.find(KubernetesRollout, name);
  if (!cluster || !rollout) throw new CodedError("notFound", `Cluster "${name}" does not exist`);
  return { name, cluster, rollout: rollout.spec };
}

/** The problems that an upgrade of a cluster to a Kubernetes version would have. */
export async function preCheck(
  options: KubernetesUpgradeOptions,
  name: string,
  target: string,
  signal: AbortSignal,
): Promise<string[]> {
  const { reader, api } = options;
  const { spec: rollout } = await reader.get(KubernetesRollout, name);
  const offered = new Set(
    (await reader.list(OfferedTalosVersion)).flatMap(({ spec }) =>
      spec.compatibleKubernetesVersions
    ),
  );
  if (!offered.has(target)) {
    return [
      `Kubernetes ${JSON.stringify(target.slice(0, 40))} is not offered; offered are ${
        [...offered].join(", ")
      }; ${howToOffer(target)}`,
    ];
  }
  const { problems } = await checkUpgrade({
    cluster: name,
    rollout: { ...rollout, target },
    members: await readMembers(name, rollout, options.watches.look(name), reader),
    reader,
    kubernetes: api,
    signal,
  });
  return problems;
}

function syncOptionsOf(
  { dryRun, ssa, deleteData, overwrite }: KubernetesSyncManifestRequest,
): SyncOptions {
  const takesAll = ssa?.forceConflicts === true && ADOPTIONS[ssa.inventoryPolicy] === "all";
  return {
    ...BOOTSTRAP_DRY_RUN,
    isDryRun: dryRun,
    mayLoseData: (ref) => deleteData.includes(pathOf({ ref })),
    mayOverwrite: (ref) => takesAll || overwrite.includes(pathOf({ ref })),
    ...(ssa &&
      {
        isForced: ssa.forceConflicts,
        adopts: ADOPTIONS[ssa.inventoryPolicy] ?? "none",
        leftovers: ssa.noPrune ? "keep" : "delete",
      }),
  };
}

async function* sync(
  options: KubernetesUpgradeOptions,
  request: KubernetesSyncManifestRequest,
  call: CallContext,
) {
  const { authorizer, reader, manifests, calls, clock } = options;
  const { name, cluster, rollout } = await enter(options, call);
  const { signal } = call;
  if (!request.dryRun) {
    // A revert would leave kube-proxy newer than the API servers.
    const isMoving = rollout.isReverting || rollout.version !== cluster.spec.kubernetesVersion;
    const obstacle = isMoving
      ? "its Kubernetes upgrade must first finish or be rolled back"
      : findHold({ cluster: cluster.metadata }, "modify")?.blocker.message;
    if (obstacle) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot apply the manifests of cluster "${name}": ${obstacle}`,
      );
    }
    const details = { management_access: { full_method_name: call.path } };
    authorizer.audit(call, authorizer.principalOf(call), {
      type: "management_access",
      cluster: name,
      details,
    });
  }
  const { target, wanted } = await readBootstrapManifests(name, reader, calls, signal);
  const errors: string[] = [];
  const rolling: ObjectOutcome[] = [];
  const values = valuesOf(await reader.list(ConfigSecret, { labels: { [LABEL_CLUSTER]: name } }));
  const status = await reader.find(KubernetesUpgradeManifestStatus, name);
  const unlisted = listDisabledObjects(status?.spec.disabledAddons ?? []);
  const how = { ...syncOptionsOf(request), unlisted };
  for await (const result of manifests.sync(target, wanted, how, signal)) {
    const outcome = withoutSecretValues(result, values);
    const { ref, change, error, before, after, keptFor = "", managedBy = "" } = outcome;
    if (error !== undefined) errors.push(error);
    // Nothing is deleted after a failure, so do not send deletions, which the client would print as
    // done.
    if (error !== undefined || change === "deleting" && errors.length > 0) continue;
    if (change === "applied" && /^(?:Deployment|DaemonSet)$/.test(ref.kind)) rolling.push(outcome);
    yield {
      responseType: ResponseType.MANIFEST,
      path: pathOf(outcome),
      object: new TextEncoder().encode(JSON.stringify(after ?? before ?? {})),
      diff: differenceOf(outcome),
      skipped: change === "none",
      keptFor,
      managedBy,
    };
  }
  if (errors.length > 0) throw new CodedError("failedPrecondition", errors.slice(0, 5).join("; "));
  const timeout = request.ssa?.reconcileTimeout;
  const deadlineMs = clock.nowMs() + (timeout && durationMs(timeout) || ROLLOUT_MS);
  for (const outcome of request.dryRun ? [] : rolling) {
    yield { responseType: ResponseType.ROLLOUT, path: pathOf(outcome) };
    while (!await manifests.isRolledOut(target, outcome.ref, signal)) {
      if (clock.nowMs() > deadlineMs) {
        throw new CodedError(
          "deadlineExceeded",
          `All manifests were applied, but the rollout of ${
            pathOf(outcome)
          } did not finish in time`,
        );
      }
      await clock.sleep(1_000, signal);
    }
  }
}
