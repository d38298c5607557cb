// SPDX-License-Identifier: AGPL-3.0-or-later

/** The checks that a detach and a move share: nothing else may be acting on the cluster. @module */

import { sh } from "../../../lib/base/shell.ts";
import { Slicer } from "../../../lib/base/slicer.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { BEING_ADOPTED, isDetaching, isImporting } from "../../../resources/cluster/adoption.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { OngoingTask } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { isSourceManager, managerOf } from "../../../resources/git_sources/managed.ts";
import { LABEL_CLUSTER, LABEL_INFRA_PROVIDER_ID } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { ClusterHookStatus } from "../../../resources/maintenance/disruption.ts";
import { configOfMachine, nameOfMachine } from "./machines.ts";
import { hashConfig } from "../../../controllers/config/config_hash.ts";

/** Sentences for the user. */
export interface Report {
  readonly blockers: string[];
  readonly notes: string[];
}

/** One sentence of a report. */
export interface Finding {
  readonly isBlocker: boolean;
  readonly text: string;
}

/** A dry run passes the lock of an adoption. */
export interface ReportOptions {
  readonly isDryRun?: boolean;
}

const NAMES_SHOWN = 5;

/** A problem and its remedy. */
export function blocker(text: string): Finding {
  return { isBlocker: true, text };
}

/** A consequence that stops nothing. */
export function note(text: string): Finding {
  return { isBlocker: false, text };
}

function* findInCluster(
  state: StateView,
  { metadata }: Resource<typeof Cluster>,
  { isDryRun }: ReportOptions,
) {
  const { id } = metadata;
  if (isImporting(metadata)) {
    yield isDryRun
      ? note("the cluster refuses this change until its adoption is finished")
      : blocker(BEING_ADOPTED);
  }
  const manager = managerOf(metadata);
  if (manager !== undefined && isSourceManager(manager)) {
    yield blocker(`${manager} would create the cluster again: remove the source first`);
  } else if (manager !== undefined) {
    yield note(`${manager} manages the cluster: remove the cluster from the state of that tool`);
  }
  if (!isDetaching(metadata)) {
    for (const task of listResources(state, OngoingTask, { [LABEL_CLUSTER]: id })) {
      yield blocker(`an operation is in progress (${task.spec.title}): wait until it ends`);
    }
    // No other server would run the `after` Job.
    const runs = peekResource(state, ClusterHookStatus, id)?.spec.runs ?? [];
    for (const hook of new Set(runs.map(({ hook }) => hook))) {
      yield blocker(
        `the hook "${hook}" has not ended: uncordon drained machines, and wait for its "after" Job`,
      );
    }
  }
  yield note("kubeconfigs and talosconfigs that connect through the server stop working");
}

function hasPendingChange(state: StateView, { metadata }: Resource<typeof ClusterMachine>) {
  const config = peekResource(state, ClusterMachineConfig, metadata.id)?.spec;
  const applied = peekResource(state, ClusterMachineConfigStatus, metadata.id);
  if (metadata.phase !== "running" || !config || !applied || config.generationError) return true;
  // A hold stays on this server, so the next owner would apply the patch.
  if (config.origin?.heldPatches.length) return true;
  return Boolean(applied.spec.applyingSha256 || applied.spec.gate) ||
    applied.spec.clusterMachineConfigSha256 !==
      hashConfig(config.data, applied.spec);
}

function* findInMachine(
  state: StateView,
  cluster: Resource<typeof Cluster>,
  machine: Resource<typeof ClusterMachine>,
  ofConfigured: (machine: string) => Iterable<Finding>,
) {
  const { id } = machine.metadata;
  const config = configOfMachine(state, id);
  // Once a detach has begun, the server no longer sees what its machines run.
  if (config === "" || !isDetaching(cluster.metadata) && hasPendingChange(state, machine)) {
    const status = sh`batuta ctl cluster status ${cluster.metadata.id}`;
    yield blocker(`a change is not rolled out yet: wait for it, or see "${status}"`);
  }
  const provider = peekResource(state, Link, id)?.metadata.labels[LABEL_INFRA_PROVIDER_ID];
  if (provider !== undefined) {
    yield blocker(
      `infrastructure provider "${provider}" would delete or wipe the machine: replace it with a ` +
        "machine that no provider manages",
    );
  }
  if (config !== "") yield* ofConfigured(id);
}

/** Adds the common checks to the caller's. Equal findings of several machines are merged. */
export async function reportHandover(
  state: StateView,
  cluster: Resource<typeof Cluster>,
  ofCluster: Iterable<Finding>,
  ofConfigured: (machine: string) => Iterable<Finding>,
  options: ReportOptions,
): Promise<Report> {
  const ofMachines: (Finding & { readonly name: string })[] = [];
  const machines = listResources(state, ClusterMachine, { [LABEL_CLUSTER]: cluster.metadata.id });
  const slicer = new Slicer({ sliceMs: 5 });
  for (const machine of machines) {
    const name = nameOfMachine(state, machine.metadata.id);
    for (const each of findInMachine(state, cluster, machine, ofConfigured)) {
      ofMachines.push({ ...each, name });
    }
    await slicer.pause();
  }
  const merged = [...Map.groupBy(ofMachines, ({ text }) => text)].map(([text, group]) => {
    const names = listedNames(group.map(({ name }) => name), NAMES_SHOWN);
    return { isBlocker: group[0]?.isBlocker === true, text: `${names}: ${text}` };
  });
  const findings = [...ofCluster, ...findInCluster(state, cluster, options), ...merged];
  const texts = (wanted: boolean) =>
    findings.filter(({ isBlocker }) => isBlocker === wanted).map(({ text }) => text);
  return { blockers: texts(true), notes: texts(false) };
}
