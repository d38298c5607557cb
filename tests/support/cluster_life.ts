// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The life cycle of a five-machine cluster, as a sequence of user actions. Every write is
 * idempotent, because the server may be killed before it responds.
 *
 * @module
 */

import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import {
  findResource,
  findResources,
  putResource,
  removeResource,
  selectionOf,
} from "../../lib/cosi/typed.ts";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { MachineConfigDiff } from "../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { TALOS_VERSION } from "./server_process.ts";
import { unprotect } from "./unprotect.ts";

/** Three control planes, then two workers. */
export const MACHINES_OF_A_CLUSTER = 5;
const CONTROL_PLANES = 3;

/** A cluster and the UUIDs of the machines that are meant for it. */
export interface Life {
  readonly name: string;
  readonly machines: readonly string[];
  /** How long a network change stays in try mode. */
  readonly trial?: string;
}

/** One change to a cluster, and the expected result. */
export interface Phase {
  readonly name: string;
  readonly begin: (state: State, life: Life) => Promise<void>;
  /** The positions of the machines that are members afterward. */
  readonly members: readonly number[];
  /** A word that the phase adds to the members' configurations. */
  readonly word?: string;
}

function setOf({ name }: Life, position: number) {
  const [id, role] = position < CONTROL_PLANES
    ? [`${name}-control-planes`, LABEL_CONTROL_PLANE_ROLE]
    : [`${name}-workers`, LABEL_WORKER_ROLE];
  return { id, labels: { [LABEL_CLUSTER]: name, [role]: "" } };
}

async function add(state: State, life: Life, ...positions: number[]): Promise<void> {
  for (const position of positions) {
    const set = setOf(life, position);
    const labels = { ...set.labels, [LABEL_MACHINE_SET]: set.id };
    await putResource(state, MachineSet, { ...set, spec: { updateStrategy: Strategy.Rolling } });
    await putResource(state, MachineSetNode, {
      id: life.machines[position] ?? "",
      spec: {},
      labels,
    });
  }
}

async function create(state: State, life: Life): Promise<void> {
  const id = life.name;
  const versions = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };
  await putResource(state, Cluster, { id, spec: versions });
  // Short timings suffice, because emulated machines show a failure immediately.
  const timings = { controlPlaneWatch: "0s", networkTrial: life.trial ?? "18s" };
  await putResource(state, ClusterMaintenance, { id, spec: timings });
  await add(state, life, 0, 3);
}

const ALL = [0, 1, 2, 3, 4];

function patched(name: string, word: string, data: string): Phase {
  const begin: Phase["begin"] = (state, life) =>
    putResource(state, ConfigPatch, {
      id: `${life.name}-${word}`,
      spec: { data },
      labels: { [LABEL_CLUSTER]: life.name },
    });
  return { name, begin, members: ALL, word };
}

/** The phases, in order. */
export const PHASES: readonly Phase[] = [
  { name: "created", begin: create, members: [0, 3] },
  { name: "grown", begin: (state, life) => add(state, life, 1, 2, 4), members: ALL },
  patched("patched in try mode", "tried", "machine: {network: {searchDomains: [tried.test]}}"),
  patched("patched with reboots", "rebooted", `machine: {udev: {rules: ['TAG+="rebooted"']}}`),
  {
    name: "shrunk",
    // Removes the machine on which etcd was bootstrapped, and one worker.
    begin: async (state, { name, machines }) => {
      await unprotect(state, name);
      for (const at of [0, 3]) await removeResource(state, MachineSetNode, machines[at] ?? "");
    },
    members: [1, 2, 4],
  },
  {
    name: "removed",
    begin: async (state, { name }) => {
      await unprotect(state, name);
      await removeResource(state, Cluster, name);
    },
    members: [],
  },
];

/** Whether the server reports that a cluster has completed a phase. */
export async function hasPassed(
  state: State,
  { name }: Life,
  { members, word }: Phase,
): Promise<boolean> {
  const own = <T extends ResourceType>(type: T) =>
    findResources(state, type, selectionOf({ [LABEL_CLUSTER]: name }));
  if (word !== undefined) {
    const added = new RegExp(`^\\+.*${word}`, "m");
    const changes = (await own(MachineConfigDiff)).filter(({ spec }) => added.test(spec.diff));
    if (changes.length !== members.length) return false;
  }
  const statuses = await own(ClusterMachineStatus);
  return statuses.length === members.length &&
    statuses.every(({ spec }) => spec.ready && spec.configUpToDate) &&
    (members.length > 0 || await findResource(state, Cluster, name) === undefined);
}
