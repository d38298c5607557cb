// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides whether a release channel upgrades a cluster now, and to which versions. @module */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { sh } from "../../../lib/base/shell.ts";
import type { Write } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  type ClusterReleaseStatusSpec,
  ClusterReleaseStatusSpec_State as State,
  type ComponentReleases,
  ComponentReleasesSchema,
} from "../../../proto/gen/batuta/release_pb.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { describeOwner, versionOwnerOf } from "../../../resources/cluster/field_owner.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import type { Hold } from "../../../resources/maintenance/hold.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";
import { isNewerPatch, PATCH_CHANNEL, releaseDelayOf } from "../../../resources/release/channel.ts";
import type { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import {
  kubernetesOn,
  type Newer,
  newerKubernetes,
  newerTalos,
  type Offers,
  type Patch,
  type Versions,
  withoutDiscovered,
} from "./newer_versions.ts";

/** Everything that the decision depends on, besides the cluster. */
export interface ReleaseFacts extends Offers {
  readonly before: ClusterReleaseStatusSpec | undefined;
  readonly nowMs: number;
  /** A lock, an unready cluster or another operation that an upgrade must wait for. */
  readonly blocker?: string | undefined;
  readonly stagedUpgrade?: string | undefined;
  readonly hold?: Hold | undefined;
}

/** The upgrade to start, and the status of both components once it has started. */
export interface ChannelUpgrade extends Versions {
  readonly talos: ComponentReleases;
  readonly kubernetes: ComponentReleases;
}

interface Decision {
  readonly state: State;
  readonly reason?: string;
  readonly nextMs?: number | undefined;
  readonly retryAfterMs?: number;
  readonly target?: Versions;
}

/** Timers do not account for clock changes, and a blocker or a refusal can depend on any resource. */
const RECHECK_MS = 5 * 60_000;

function releasesOf(
  version: string,
  { patches, nextMinor }: Newer,
  { version: previous = "", skipped = "" }: Partial<ComponentReleases> = {},
): ComponentReleases {
  const isRollback = isNewerPatch(previous, version) && !isNewerPatch(skipped, previous);
  const isOvertaken = version === skipped || isNewerPatch(version, skipped);
  return create(ComponentReleasesSchema, {
    version,
    newestPatch: patches[0]?.version ?? "",
    nextMinor,
    skipped: isRollback ? previous : isOvertaken ? "" : skipped,
  });
}

function unskipped({ patches }: Newer, { skipped }: ComponentReleases): Patch[] {
  return patches.filter(({ version }) => version !== skipped && !isNewerPatch(skipped, version));
}

/**
 * Talos goes first and alone, so that its rollback does not skip a Kubernetes release too. Both
 * change together only if the new Talos is not offered with the current Kubernetes.
 */
function chooseTarget(
  offers: Offers,
  { talosVersion, kubernetesVersion }: Versions,
  talos: readonly string[],
  kubernetes: readonly string[],
): Versions | undefined {
  return [
    ...talos.flatMap((talosVersion) =>
      [kubernetesVersion, ...kubernetes].map((each) => ({ talosVersion, kubernetesVersion: each }))
    ),
    ...kubernetes.map((each) => ({ talosVersion, kubernetesVersion: each })),
  ].find((pair) => kubernetesOn(offers, pair.talosVersion).includes(pair.kubernetesVersion));
}

function decide(
  { metadata, spec }: Resource<typeof Cluster>,
  facts: ReleaseFacts,
  isOutdated: boolean,
  [talos, kubernetes]: readonly [readonly Patch[], readonly Patch[]],
): Decision {
  const { nowMs, blocker, hold } = facts;
  const delayMs = releaseDelayOf(metadata);
  // A staged upgrade includes a cluster of a git source only if the source has delegated it.
  const owner = versionOwnerOf(metadata, facts.stagedUpgrade, facts.stagedUpgrade);
  if (delayMs === undefined) return { state: State.OFF };
  if (!isOutdated) return { state: State.UP_TO_DATE };
  if (owner?.kind === "staged upgrade") {
    const reason = `the staged upgrade "${owner.name}" has not ended`;
    return { state: State.WAITING, reason, retryAfterMs: RECHECK_MS };
  }
  if (owner && owner.kind !== "release channel") {
    const reason = `${describeOwner(owner)} manages the cluster: change the versions there`;
    return { state: State.REPORT_ONLY, reason };
  }
  if (talos.length + kubernetes.length === 0) {
    const reason =
      "the newest patch release was rolled back; the channel waits for a newer release";
    return { state: State.SKIPPED, reason };
  }
  const due = (patches: readonly Patch[]): string[] =>
    patches.filter(({ offeredMs }) => offeredMs + delayMs <= nowMs).map(({ version }) => version);
  const target = chooseTarget(facts, spec, due(talos), due(kubernetes));
  if (target === undefined) {
    const ends = [...talos, ...kubernetes].map(({ offeredMs }) => offeredMs + delayMs);
    const nextMs = Math.min(...ends.filter((endMs) => endMs > nowMs));
    if (nextMs === Infinity) {
      const reason = "the newer patch releases are not offered with the cluster's other version";
      return { state: State.WAITING, reason };
    }
    const reason = `the delay of the next patch release ends at ${printTime(nextMs)}`;
    const retryAfterMs = Math.min(nextMs - nowMs, RECHECK_MS);
    return { state: State.DELAYED, reason, nextMs, retryAfterMs };
  }
  if (blocker !== undefined) {
    return { state: State.WAITING, reason: blocker, retryAfterMs: RECHECK_MS };
  }
  if (hold !== undefined) {
    const { untilMs, retryAfterMs } = hold;
    return { state: State.WAITING, reason: hold.blocker.message, nextMs: untilMs, retryAfterMs };
  }
  return {
    state: State.WAITING,
    reason: "the upgrade is starting",
    target,
    retryAfterMs: RECHECK_MS,
  };
}

function reportIgnored(cluster: string): Decision {
  const reason =
    "the channel was set before the server discovered Kubernetes releases: to follow " +
    `them, run "${sh`batuta ctl cluster set ${cluster} --channel none`}", and set the channel again`;
  return { state: State.REPORT_ONLY, reason };
}

/** Derives the status of a cluster, and the upgrade that its channel starts now. */
export function planRelease(
  cluster: Resource<typeof Cluster>,
  facts: ReleaseFacts,
): Write<typeof ClusterReleaseStatus, ChannelUpgrade> {
  const { talosVersion, kubernetesVersion } = cluster.spec;
  const newTalos = newerTalos(facts, talosVersion);
  const reachable = [talosVersion, ...newTalos.patches.map(({ version }) => version)];
  const newKubernetes = newerKubernetes(facts, kubernetesVersion, reachable);
  const talos = releasesOf(talosVersion, newTalos, facts.before?.talos);
  const kubernetes = releasesOf(kubernetesVersion, newKubernetes, facts.before?.kubernetes);
  const outdated = talos.newestPatch !== "" || kubernetes.newestPatch !== "";
  const ignoresDiscovered = facts.before?.ignoresDiscovered === true &&
    releaseDelayOf(cluster.metadata) !== undefined;
  const followed = ignoresDiscovered ? withoutDiscovered(facts) : facts;
  const decision = decide(cluster, followed, outdated, [
    unskipped(newTalos, talos),
    unskipped(newerKubernetes(followed, kubernetesVersion, reachable), kubernetes),
  ]);
  const isIgnored = decision.state === State.SKIPPED &&
    unskipped(newKubernetes, kubernetes).length > 0;
  const { state, reason = "", nextMs, retryAfterMs, target } = isIgnored
    ? reportIgnored(cluster.metadata.id)
    : decision;
  return {
    kind: "write",
    labels: { [LABEL_CLUSTER]: cluster.metadata.id },
    spec: {
      talos,
      kubernetes,
      outdated,
      channel: state === State.OFF ? "" : PATCH_CHANNEL,
      state,
      reason,
      ignoresDiscovered,
      ...(nextMs === undefined ? {} : { nextUpgradeTime: timestampFromMs(nextMs) }),
    },
    ...(retryAfterMs === undefined ? {} : { retryAfterMs }),
    ...(target && {
      action: {
        ...target,
        talos: { ...talos, version: target.talosVersion },
        kubernetes: { ...kubernetes, version: target.kubernetesVersion },
      },
    }),
  };
}
