// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the change of a Cluster that starts, retries or aborts an upgrade. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { type LiveView, refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { draftOf, listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { UpgradeOperation } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { type Risk, RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { resourceOwnerOf } from "../../../resources/cluster/field_owner.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { preCheckEnforcement } from "../../../resources/cluster/upgrade_request.ts";
import { findSourcePause, GitSource } from "../../../resources/git_sources/git_source.ts";
import { howToOffer } from "../../../resources/kubernetes/kubernetes_release.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { hasSameMinors, leavesPatchesToChannel } from "../../../resources/release/channel.ts";
import { whyNoKubernetesOn } from "../../../resources/talos/compatibility.ts";
import { matchVersion } from "../../../resources/talos/default_versions.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { isSameVersions, type Versions } from "../../../resources/talos/upgrade_path.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { viewOf } from "../../view/progress/blockers.ts";
import type { Expansion } from "./expansion.ts";
import { requestedDowngradeId } from "../../../controllers/safety/risk/downgrade.ts";
import { adviseOnTalosOffer } from "../../../resources/talos/talos_release.ts";

type ClusterResource = Resource<typeof Cluster>;

/** Returns the problems that the Kubernetes pre-checks find for a version. */
export type PreCheck = (cluster: string, version: string) => Promise<string[]>;

/** A minor version stands for its newest release, which may be the one that the cluster has. */
function resolve(word: string, present: string, match: (minor: string) => string): string {
  const wanted = word.trim().replace(/^v/i, "");
  return /^\d+\.\d+$/.test(wanted) ? match(wanted) : word === "" ? present : wanted;
}

function chooseVersions(state: StateView, spec: Versions, request: UpgradeOperation): Versions {
  const offers = listResources(state, OfferedTalosVersion);
  const besides = (
    present: string,
    offered: readonly string[],
  ) => [...new Set([present, ...offered])];
  const talosVersion = resolve(
    request.talos,
    spec.talosVersion,
    (minor) =>
      matchVersion(
        "Talos",
        minor,
        besides(spec.talosVersion, offers.map(({ metadata }) => metadata.id)),
        adviseOnTalosOffer,
      ),
  );
  const supported = offers.find(({ metadata }) => metadata.id === talosVersion)?.spec
    .compatibleKubernetesVersions ?? [];
  const kubernetesVersion = resolve(
    request.kubernetes,
    spec.kubernetesVersion,
    (minor) =>
      matchVersion(
        `Talos ${talosVersion} with Kubernetes`,
        minor,
        besides(spec.kubernetesVersion, supported),
        (wanted) => `; ${whyNoKubernetesOn(talosVersion, wanted) ?? howToOffer(wanted)}`,
      ),
  );
  return { talosVersion, kubernetesVersion };
}

function formerVersions({ metadata: { id }, spec }: ClusterResource, view: LiveView): Versions {
  const former = {
    talosVersion: view(TalosUpgradeStatus).get(id)?.spec.lastUpgradeVersion || spec.talosVersion,
    kubernetesVersion: view(KubernetesUpgradeStatus).get(id)?.spec.lastUpgradeVersion ||
      spec.kubernetesVersion,
  };
  if (!isSameVersions(former, spec)) return former;
  throw new CodedError(
    "failedPrecondition",
    `Cannot abort: cluster "${id}" has no version upgrade in progress; ` +
      "choose a version with --talos or --kubernetes, or undo the change of its extensions or kernel arguments",
  );
}

/** The source would set the versions back, and machines would reboot twice for nothing. */
function refuseManaged(
  state: StateView,
  { metadata, spec }: ClusterResource,
  wanted: Versions,
  nowMs: number,
) {
  const { kind, name = "" } = resourceOwnerOf(metadata) ?? {};
  const source = kind === "git source" ? peekResource(state, GitSource, name) : undefined;
  if (source === undefined || findSourcePause(source.spec, nowMs)) return;
  if (isSameVersions(spec, wanted)) return;
  if (leavesPatchesToChannel(metadata) && hasSameMinors(spec, wanted)) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot change the versions of cluster "${metadata.id}": the git source "${name}" manages it and would set them back; ` +
      `change them in its repository, or first run "${sh`batuta ctl rollout pause source/${name}`}"`,
  );
}

function annotationsOf(
  { metadata, spec }: ClusterResource,
  { talosVersion }: Versions,
  request: UpgradeOperation,
): Record<string, string> {
  const annotations = { ...metadata.annotations };
  // A version never repeats, and unlike a time it is the same for the plan and for the write.
  if (request.retry) annotations[SETTINGS.upgradeAttempt.key] = String(metadata.version);
  if (annotations[SETTINGS.rebootAnyway.key] !== "always") {
    if (talosVersion !== spec.talosVersion) delete annotations[SETTINGS.rebootAnyway.key];
    if (request.rebootAnyway) annotations[SETTINGS.rebootAnyway.key] = talosVersion;
  }
  return annotations;
}

/** The risks that a request acknowledges by itself, because it asks for that downgrade. */
function requestedDowngrades(
  risks: readonly Risk[],
  { abort, talos, kubernetes }: UpgradeOperation,
  wanted: Versions,
): Risk[] {
  const isRequested = ({ id, cluster }: Risk): boolean => {
    if (id === requestedDowngradeId(cluster, "Talos", wanted.talosVersion)) {
      return abort || talos !== "";
    }
    const isOfKubernetes =
      id === requestedDowngradeId(cluster, "Kubernetes", wanted.kubernetesVersion);
    return isOfKubernetes && (abort || kubernetes !== "");
  };
  return risks.filter((risk) => risk.verdict !== RiskVerdict.ACKNOWLEDGED && isRequested(risk));
}

/** Expands an upgrade of a cluster that the caller may read. */
export function expandUpgrade(
  state: StateView,
  cluster: ClusterResource,
  request: UpgradeOperation,
  nowMs: number,
  /** A retry and a rollback need none. */
  preCheck?: PreCheck,
): Expansion {
  const { metadata } = cluster;
  if (request.abort && request.talos + request.kubernetes !== "") {
    throw new CodedError("invalidArgument", "Cannot both abort an upgrade and name a version");
  }
  const view = viewOf(state, metadata.id);
  const wanted = request.abort
    ? formerVersions(cluster, view)
    : chooseVersions(state, cluster.spec, request);
  refuseManaged(state, cluster, wanted, nowMs);
  const spec = { ...cluster.spec, ...wanted };
  const annotations = annotationsOf(cluster, wanted, request);
  const resource = draftOf(Cluster, metadata, { spec, annotations });
  const ref = refOf(Cluster, metadata.id);
  return {
    changes: [changeMessageOf({ verb: "update", resource })],
    notes: [
      request.retry && "Machines whose upgrade has failed are drained and upgraded again.",
      request.rebootAnyway &&
      "Nodes reboot even if their pods are not evicted before the drain timeout.",
    ].flatMap((text) => text ? { ref, text, weight: Weight.REBOOTS } : []),
    // The machines that have no risk must not wait for the others to roll back.
    isForced: request.abort,
    accepts: (risks) => requestedDowngrades(risks, request, wanted),
    async check() {
      if (!preCheck || preCheckEnforcement(cluster, view, spec) !== "binding") return;
      const problems = await preCheck(metadata.id, spec.kubernetesVersion);
      if (problems.length === 0) return;
      throw new CodedError(
        "failedPrecondition",
        `Cannot upgrade Kubernetes to ${spec.kubernetesVersion}: ${oneLine(problems.join("; "))}`,
      );
    },
  };
}
