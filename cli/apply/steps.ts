// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The steps of a run, in their order. Each changes the desired state, as a user of a server would.
 *
 * Talos goes first, because the files may have documents that only the new version reads. The
 * versions of Kubernetes are no ordinary change, which could reach a kubelet before the API servers.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { hashText } from "../../controllers/config/config_hash.ts";
import { advanceSync } from "../../controllers/fleet/staged_upgrades/manifests.ts";
import { FAILED_MS } from "../../controllers/safety/timers.ts";
import { formatError } from "../../lib/base/errors.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import { listedNames } from "../../lib/base/words.ts";
import { peekResource, putResource, replaceResource } from "../../lib/cosi/typed.ts";
import { StagedManifestSyncSpec_SyncSchema as SyncSchema } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { KubernetesRollout } from "../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
} from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { SchematicConfiguration } from "../../resources/talos/extensions.ts";
import { NAME_ANNOTATION } from "../../resources/templates/ids.ts";
import { isSameImage } from "../../controllers/config/image/system_image.ts";
import { attempt, impossible, interrupted, stopped, waitUntil } from "./ending.ts";
import { follow } from "./follow.ts";
import type { Notes } from "./lease.ts";
import { hasPassed } from "./marker.ts";
import type { Leftover } from "./marks.ts";
import { changesNode, type PlannedNode } from "./plan.ts";
import type { ApplyOptions } from "./ports.ts";
import type { Rollout } from "./rollout.ts";
import { type Scope, takeOver } from "./take_over.ts";
import type { KubernetesUpgrade, TalosUpgrade } from "./versions.ts";

const MANIFEST_POLL_MS = 2_000;
const NOTE_MS = 60_000;

/** A step begins only if a later run would know of it. */
async function begin(run: Rollout, notes: Notes = {}): Promise<void> {
  if (run.interrupts() > 0) throw interrupted();
  const isNeeded = Object.keys(notes).length > 0;
  if (!isNeeded || await waitUntil(run, NOTE_MS, () => run.note(notes), 1_000)) return;
  throw impossible("Cannot begin the upgrade: the Kubernetes API does not store the Lease.");
}

function editCluster(
  { state, cluster }: Rollout,
  versions: { readonly talosVersion?: string; readonly kubernetesVersion?: string },
  added: Readonly<Record<string, string>> = {},
): Promise<void> {
  return retryOnConflict(async () => {
    const stored = peekResource(state, Cluster, cluster);
    if (stored === undefined) throw new TypeError("The Cluster of the run is missing");
    const { [ANNOTATION_CLUSTER_LOCKED]: _, ...kept } = stored.metadata.annotations;
    const annotations = { ...kept, ...added };
    await replaceResource(state, Cluster, stored, {
      spec: { ...stored.spec, ...versions },
      annotations,
    });
  });
}

async function upgradeTalos(run: Rollout, { version, installers }: TalosUpgrade): Promise<void> {
  const { state, cluster, plan } = run;
  await begin(run, { talos: version });
  const images = plan.nodes.map(({ id, schematic }) => (
    { id, version, talos: version, schematic: installers.get(id)?.schematic ?? schematic }
  ));
  // A new attempt makes each machine compare the image that it really runs.
  await Promise.all([
    editCluster(run, { talosVersion: version }, { [SETTINGS.upgradeAttempt.key]: "1" }),
    ...images.map(({ id, schematic }) =>
      putResource(state, SchematicConfiguration, {
        id,
        spec: { talosVersion: version, schematicId: schematic },
        labels: { [LABEL_CLUSTER]: cluster },
      })
    ),
  ]);
  await follow(run, () =>
    images.every((image) => {
      const { attempt, installed } = peekResource(state, MachineUpgrade, image.id)?.spec ?? {};
      return attempt === "1" && isSameImage(installed, image) && hasPassed(state, image.id);
    }));
  run.display.note(`All nodes have passed with Talos ${version}`);
}

async function upgradeKubernetes(run: Rollout, { version }: KubernetesUpgrade): Promise<void> {
  await begin(run, { kubernetes: version });
  await editCluster(run, { kubernetesVersion: version });
  await follow(run, () => {
    const rollout = peekResource(run.state, KubernetesRollout, run.cluster)?.spec;
    return rollout?.version === version && rollout.activity === "" && !rollout.isReverting;
  });
  run.display.note(`All nodes have passed with Kubernetes ${version}`);
}

/** Gives some nodes their files, or else all. The patches are empty; see `seed.ts`. */
async function applyTexts(run: Rollout, only?: readonly PlannedNode[]): Promise<void> {
  if (only?.length === 0) return;
  const { state, cluster, plan } = run;
  const hashes = (only ?? plan.nodes).map(({ id, text }) => [id, hashText(text)] as const);
  const isDone = (): boolean =>
    hashes.every(([id, sha256]) =>
      peekResource(state, ClusterMachineConfigStatus, id)?.spec.clusterMachineConfigSha256 ===
        sha256 && hasPassed(state, id)
    );
  const isDue = !isDone();
  const putPatch = (machine?: string) =>
    putResource(state, ConfigPatch, {
      id: machine ? `files-${machine}` : "files",
      spec: { data: "{}" },
      labels: { [LABEL_CLUSTER]: cluster, ...machine && { [LABEL_CLUSTER_MACHINE]: machine } },
      annotations: { [NAME_ANNOTATION]: "files" },
    });
  if (isDue) {
    await begin(run);
    await Promise.all(only?.map(({ id }) => putPatch(id)) ?? [putPatch()]);
  }
  await follow(run, isDone);
  if (isDue && !only) run.display.note("All changed nodes have passed with their files");
}

/** Talos never updates its bootstrap manifests, so kube-proxy would keep its version. */
async function applyManifests(run: Rollout, all: boolean): Promise<void> {
  const { calls, clock, reader, signal, display } = run;
  await begin(run);
  display.note(`Applying ${all ? "the bootstrap manifests" : "the manifests of kube-proxy"}`);
  let sync = create(SyncSchema, { cluster: run.cluster });
  const advance = async (): Promise<boolean> => {
    if (run.interrupts() > 0) throw interrupted();
    await run.note({});
    const call = { ...calls, clock, reader, signal, all };
    const next = await attempt(advanceSync({ ...sync, error: "" }, call));
    sync = next instanceof Error ? { ...sync, error: formatError(next) } : next;
    return sync.isDone;
  };
  const limitMs = FAILED_MS + 30_000 * run.plan.nodes.length;
  if (!await waitUntil(run, limitMs, advance, MANIFEST_POLL_MS)) {
    throw stopped(
      `the bootstrap manifests are not rolled out: ${
        sync.error || `${sync.rollingOut} is not ready`
      }`,
    );
  }
  if (sync.pending.length === 0) return;
  display.note(
    `These bootstrap manifests differ from the cluster, and were left alone: ${
      listedNames(sync.pending, 10)
    }. "talosctl upgrade-k8s" with the running version applies them.`,
  );
}

/** Finishes the nodes of an earlier run. */
export async function finishLeftovers(
  run: Rollout,
  leftovers: readonly Leftover[],
  scope: Scope = "all",
): Promise<void> {
  for (const { id, mark } of leftovers) {
    const node = run.plan.nodes.find((each) => each.id === id);
    if (node && mark) await takeOver(run, node, mark, scope);
    else await run.marker.uncordon([id]);
  }
}

/** @throws Ending unless every node has passed with its file. */
export async function runSteps(
  run: Rollout,
  leftovers: readonly Leftover[],
  notes: Notes,
  { allManifests = false, watchMs = 0 }: ApplyOptions,
): Promise<void> {
  const { plan, clock, display } = run;
  const { talos, kubernetes } = plan;
  const changed = plan.nodes.filter((node) => changesNode(plan, node));
  // Other files may be the fix of an unverified node. It gets them first, and must work before the
  // other nodes get them. Its workloads may need those too, so they are judged at the end.
  const { same = [], unchanged = [], repaired = [] } = Object.groupBy(leftovers, ({ id, mark }) => {
    if (mark === undefined || mark.files === plan.hash) return "same";
    return changed.some((node) => node.id === id) ? "repaired" : "unchanged";
  });
  const applyAll = async (): Promise<void> => {
    await applyTexts(run, changed.filter((node) => repaired.some(({ id }) => id === node.id)));
    await finishLeftovers(run, repaired, "own");
    await applyTexts(run);
  };
  await finishLeftovers(run, same);
  await finishLeftovers(run, unchanged, "own");
  if (plan.isConfigFirst) {
    // Afterwards the installers no longer differ from those in the running configurations.
    await begin(run, { talos: talos?.version });
    await applyAll();
  }
  if (kubernetes?.isRevert) await upgradeKubernetes(run, kubernetes);
  if (talos) await upgradeTalos(run, talos);
  if (kubernetes && !kubernetes.isRevert) await upgradeKubernetes(run, kubernetes);
  if (!plan.isConfigFirst) await applyAll();
  if (kubernetes || notes.kubernetes !== undefined) await applyManifests(run, allManifests);
  await finishLeftovers(run, [...unchanged, ...repaired]);
  if (watchMs === 0 || run.marker.changed.size === 0) return;
  display.note("Watching for late failures");
  const endMs = clock.nowMs() + watchMs;
  await follow(run, () => clock.nowMs() >= endMs || run.interrupts() > 0, Infinity);
}
