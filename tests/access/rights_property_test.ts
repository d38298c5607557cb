// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Property test of authorization: alternates random permission changes and random calls, and
// compares the results with an independent model. `BATUTA_SEED` replays a run.

import { deepEqual, equal, fail, ok } from "node:assert/strict";
import { SEED } from "../../lib/base/testing_seed.ts";
import { setRole } from "../../access/accounts/users.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { patchesOf } from "../../controllers/config/generate/machine_patches.ts";
import { type Metadata, refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { draftOf, listResources, newMetadata, putResource } from "../../lib/cosi/typed.ts";
import { AccessPolicy } from "../../resources/auth/access_policy.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineReadmission } from "../../resources/link/admission.ts";
import { MachineClass, MachineLabel } from "../../resources/machine/machine.ts";
import { grant, outcomeOf, startAuthTestServer } from "../../server/api/testing_auth_server.ts";

const WORLDS = 8;
const STEPS = 400;

/** One name is a prefix of another, on purpose. */
const CLUSTERS = ["a", "a-b", "c"];
/** Two machines per cluster; the second is leaving and has no MachineSetNode. The last is free. */
const MACHINES = Array.from({ length: 7 }, (_, at) => `1d4f0c6e-0000-4000-8000-00000000000${at}`);
const SETS = CLUSTERS.flatMap((name) => [`${name}-workers`, `${name}-more`]);
const LEVELS = ["None", "Reader", "Operator", "Admin"] as const;
const OPERATOR = 2;

const IDS = new Map<ResourceType, readonly string[]>([
  [Cluster, CLUSTERS],
  [MachineSet, SETS],
  [MachineSetNode, MACHINES],
  [ConfigPatch, [...CLUSTERS, "p", "q", "r"]],
  [NodeForceDestroyRequest, MACHINES],
  [Link, MACHINES],
  [MachineLabel, MACHINES],
  [MachineReadmission, MACHINES],
  [MachineClass, CLUSTERS],
  [AccessPolicy, ["access-policy"]],
]);
const TYPES = [...IDS.keys()];
const LABELLED: readonly ResourceType[] = [MachineSet, MachineSetNode, ConfigPatch];

type Pick = <T>(items: readonly T[]) => T;

function homeOfMachine(id: string): string | undefined {
  return CLUSTERS[MACHINES.indexOf(id) >> 1];
}

async function populate(state: StateCore): Promise<void> {
  for (const [at, id] of MACHINES.entries()) {
    for (const type of [Link, MachineLabel]) await putResource(state, type, { id, spec: {} });
    const cluster = homeOfMachine(id);
    if (cluster === undefined) continue;
    const labels = { [LABEL_CLUSTER]: cluster, [LABEL_WORKER_ROLE]: "" };
    const member = {
      id,
      spec: {},
      labels: { ...labels, [LABEL_MACHINE_SET]: `${cluster}-workers` },
    };
    await putResource(state, Cluster, { id: cluster, spec: {} });
    await putResource(state, MachineClass, { id: cluster, spec: {}, labels });
    await putResource(state, ConfigPatch, { id: cluster, spec: {}, labels });
    await putResource(state, MachineSet, { id: `${cluster}-workers`, spec: {}, labels });
    await putResource(state, ClusterMachine, member);
    if (at % 2 === 0) await putResource(state, MachineSetNode, member);
  }
}

function stamps(resources: readonly { metadata: Metadata }[]): string[] {
  return resources.map(({ metadata: { type, id, version } }) => `${type} ${id} ${version}`);
}

/** The versions of all resources that determine a cluster and its machines' configurations. */
function substanceOf(state: StateCore, cluster: string): string[] {
  const ofCluster = listResources(state, ConfigPatch, { [LABEL_CLUSTER]: cluster });
  const patches = listResources(state, ClusterMachine, { [LABEL_CLUSTER]: cluster }).flatMap((
    machine,
  ) =>
    patchesOf(machine, {
      ofCluster,
      ofMachine: listResources(state, ConfigPatch, { [LABEL_MACHINE]: machine.metadata.id }),
    })
  );
  return stamps([
    ...patches,
    ...TYPES.flatMap((type) => state.snapshot(type)).filter(({ metadata: { type, id, labels } }) =>
      type === Cluster.type
        ? id === cluster
        : type === NodeForceDestroyRequest.type
        ? homeOfMachine(id) === cluster
        : labels[LABEL_CLUSTER] === cluster
    ),
  ]);
}

function randomWrite(client: State, state: StateCore, type: ResourceType, id: string, pick: Pick) {
  const ref = refOf(type, id);
  const stored = state.peek(ref)?.metadata;
  const cluster = pick(CLUSTERS);
  const labels = {
    [LABEL_CLUSTER]: cluster,
    [LABEL_WORKER_ROLE]: "",
    ...type === MachineSetNode && { [LABEL_MACHINE_SET]: `${cluster}-workers` },
    ...pick([stored?.labels, {}]),
    ...pick([
      {},
      {},
      {},
      { [LABEL_MACHINE]: pick(MACHINES) },
      { [LABEL_CLUSTER_MACHINE]: pick(MACHINES) },
      { [LABEL_MACHINE_SET]: pick(SETS) },
      { [LABEL_CLUSTER]: "" },
    ]),
  };
  const spec = type === ConfigPatch ? { data: "machine: {env: {A: b}}" } : {};
  const draft = draftOf(type, stored ?? newMetadata(type, id), { spec, labels });
  const write = () => stored === undefined ? client.create(draft) : client.update(draft);
  return pick<() => Promise<unknown>>([
    write,
    write,
    write,
    write,
    () => client.teardown(ref),
    () => client.destroy(ref),
  ])();
}

function mayRead(
  type: ResourceType,
  { id, labels }: Metadata,
  levelOn: (cluster?: string) => number,
): boolean {
  if (type === AccessPolicy) return false;
  const home = type === Cluster
    ? id
    : LABELLED.includes(type)
    ? labels[LABEL_CLUSTER]
    : homeOfMachine(id);
  return levelOn(home) >= (type === ConfigPatch ? OPERATOR : 1);
}

/** Returns how many writes were made. */
async function liveWorld(world: number, pick: Pick): Promise<number> {
  await using server = startAuthTestServer();
  const { state } = server;
  const keyRole = (["Admin", "Operator", "Admin", "Reader"] as const)[world % 4] ?? fail();
  const client = (await server.as("ci", "None", { keyRole })).state;
  const levels = new Map<string | undefined, number>();
  const levelOn = (cluster?: string): number =>
    Math.min(
      LEVELS.indexOf(keyRole),
      Math.max(levels.get(undefined) ?? 0, levels.get(cluster) ?? 0),
    );
  const untouchable = () => [
    CLUSTERS.filter((name) => levelOn(name) < OPERATOR).map((name) => substanceOf(state, name)),
    [Link, MachineLabel, MachineReadmission, MachineClass, AccessPolicy].map((type) =>
      stamps(state.snapshot(type))
    ),
  ];
  let made = 0;
  for (let step = 0; step < STEPS; step++) {
    if (step % 40 === 0) {
      await populate(state);
      const role = pick(["None", "None", "Reader"] as const);
      const rules = CLUSTERS.map((
        name,
      ): [string, typeof LEVELS[number], string] => ["ci", pick(LEVELS), name]);
      await setRole(state, "ci", role);
      await grant(state, ["other", "Admin", pick(CLUSTERS)], ...rules);
      for (const [, level, name] of rules) levels.set(name, LEVELS.indexOf(level));
      levels.set(undefined, LEVELS.indexOf(role));
    }
    const type = pick([...TYPES, ...LABELLED, ...LABELLED]);
    const id = pick(IDS.get(type) ?? []);
    const where = `world ${world}, step ${step}: ${type.type} ${id}`;
    const [before, isNew] = [untouchable(), state.peek(refOf(type, id)) === undefined];
    if (await outcomeOf(randomWrite(client, state, type, id, pick)) === "ok") {
      made++;
      // The caller must not claim a machine set name or a machine of another cluster either.
      const claimed = type === MachineSet ? id.replace(/-\w+$/, "") : homeOfMachine(id);
      if (isNew && claimed && state.peek(refOf(Cluster, claimed))) {
        ok(levelOn(claimed) >= OPERATOR, where);
      }
    }
    deepEqual(untouchable(), before, where);
    const readable = state.snapshot(type).filter(({ metadata }) =>
      mayRead(type, metadata, levelOn)
    );
    deepEqual(stamps(await client.list(type).catch(() => [])), stamps(readable), where);
    equal(
      await outcomeOf(client.get(refOf(type, id))) === "ok",
      readable.some(({ metadata }) => metadata.id === id),
      where,
    );
  }
  return made;
}

Deno.test(`no sequence of roles and calls reaches another cluster (BATUTA_SEED=${SEED})`, async () => {
  const random = seededRandom(SEED);
  const pick: Pick = (items) => items[Math.floor(random() * items.length)] as typeof items[number];
  let made = 0;
  for (let world = 0; world < WORLDS; world++) made += await liveWorld(world, pick);
  ok(made > 100, `only ${made} writes were allowed: the test would prove nothing`);
});
