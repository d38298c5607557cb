// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks the machines, versions and tools of a run before anything is changed. @module */

import { formatError } from "../../lib/base/errors.ts";
import type { Clients, Resource } from "./clients.ts";
import { isLeftOut, type Options } from "./options.ts";

/** A row of `ctl machine list -o json`. */
export interface Machine {
  readonly name: string;
  readonly uuid: string;
  readonly cluster: string;
  readonly status: string;
  readonly talos: string;
  readonly address: string;
}

/** A version to start with and a version to upgrade to. */
export interface VersionPair {
  readonly from: string;
  /** Absent only if the upgrade step is skipped. */
  readonly to: string | undefined;
}

/** The inputs of the steps. */
export interface TestPlan {
  readonly cluster: string;
  readonly controlPlanes: readonly Machine[];
  readonly workers: readonly Machine[];
  readonly talos: VersionPair;
  readonly kubernetes: VersionPair;
  readonly diskEncryption: boolean;
  readonly sitePatches: readonly string[];
  readonly controlPlanePatches: readonly string[];
}

interface TalosVersionSpec {
  readonly compatiblekubernetesversions: readonly string[];
  readonly upgradabletalosversions: readonly string[];
}

const CLUSTER_PREFIX = "acceptance-";

const byVersion = new Intl.Collator("en", { numeric: true }).compare;

/** A random name cannot meet an existing cluster, its patches or its backups. */
export function newClusterName(): string {
  return `${CLUSTER_PREFIX}${crypto.randomUUID().slice(0, 8)}`;
}

/** The machines of the test cluster, control planes first. */
export function membersOf({ controlPlanes, workers }: TestPlan): Machine[] {
  return [...controlPlanes, ...workers];
}

/** Lists all machines of the server. */
export async function listMachines({ ctl }: Pick<Clients, "ctl">): Promise<Machine[]> {
  return JSON.parse(await ctl(["machine", "list", "-o", "json"]));
}

/** Whether a machine is connected, in maintenance mode and in no cluster. */
export function isFree({ cluster, status }: Machine): boolean {
  return cluster === "" && status === "maintenance";
}

/** Resolves host names and UUIDs. Refuses unknown, ambiguous, repeated and used machines. */
export function selectMachines(
  all: readonly Machine[],
  names: readonly string[],
  resumed?: string,
): Machine[] {
  if (resumed !== undefined && !resumed.startsWith(CLUSTER_PREFIX)) {
    throw new Error(`--resume takes a cluster that this suite created, got "${resumed}"`);
  }
  const selected = new Set<Machine>();
  for (const name of names) {
    const [machine, other] = all.filter((each) =>
      [each.uuid, each.name.toLowerCase()].includes(name)
    );
    if (machine === undefined) {
      throw new Error(`Machine "${name}" does not exist; see "batuta ctl machine list"`);
    }
    if (other !== undefined) throw new Error(`Several machines are named "${name}"; use the UUID`);
    if (selected.has(machine)) throw new Error(`Machine "${name}" is listed twice`);
    if (!isFree(machine) && machine.cluster !== resumed) {
      const state = machine.cluster === "" ? machine.status : `in cluster "${machine.cluster}"`;
      throw new Error(`Machine "${name}" is ${state}; choose a free machine in maintenance mode`);
    }
    selected.add(machine);
  }
  const unlisted = all.find((machine) => machine.cluster === resumed && !selected.has(machine));
  if (unlisted !== undefined) {
    throw new Error(`Cluster "${resumed}" has the machine "${unlisted.name}", which is not listed`);
  }
  return [...selected];
}

function nextVersion(offered: readonly string[], from: string): string | undefined {
  return offered.toSorted(byVersion).find((version) => byVersion(version, from) > 0);
}

async function chooseVersions(
  clients: Clients,
  options: Options,
  bootedTalos: string,
): Promise<Pick<TestPlan, "talos" | "kubernetes">> {
  const offered = await clients.get<TalosVersionSpec>("talosversions");
  const from = options.talos ?? bootedTalos.replace(/^v/, "");
  const spec = offered.find(({ metadata }) => metadata.id === from)?.spec;
  if (spec === undefined) {
    const ids = offered.map(({ metadata }) => metadata.id).join(", ");
    throw new Error(`The server does not offer Talos ${from}; choose one of ${ids} with --talos`);
  }
  const compatible = spec.compatiblekubernetesversions.toSorted(byVersion);
  const kubernetes = options.kubernetes ?? compatible[0] ?? "";
  const { failingTalos } = options;
  if (failingTalos !== undefined && !spec.upgradabletalosversions.includes(failingTalos)) {
    throw new Error(`The server offers no upgrade from Talos ${from} to ${failingTalos}`);
  }
  const targets = spec.upgradabletalosversions.filter((version) => version !== failingTalos);
  const versions = {
    talos: { from, to: options.upgradeTalos ?? nextVersion(targets, from) },
    kubernetes: {
      from: kubernetes,
      to: options.upgradeKubernetes ?? nextVersion(compatible, kubernetes),
    },
  };
  for (const [name, pair] of Object.entries(versions)) {
    if (pair.to !== undefined || isLeftOut(options, `upgrade-${name}`)) continue;
    throw new Error(
      `The server offers no ${name} version after ${pair.from}; ` +
        `start older with --${name}, or pass --skip upgrade-${name}`,
    );
  }
  return versions;
}

function readFiles(paths: readonly string[]): Promise<string[]> {
  return Promise.all(paths.map((path) => Deno.readTextFile(path)));
}

/** Reads the site's patches from their files, or from the kept cluster when a run is resumed. */
export async function readSitePatches(
  { resume, patchFiles, controlPlanePatchFiles }: Options,
  listPatches: () => Promise<readonly Resource<{ readonly data: string }>[]>,
): Promise<Pick<TestPlan, "sitePatches" | "controlPlanePatches">> {
  if (resume === undefined) {
    return {
      sitePatches: await readFiles(patchFiles),
      controlPlanePatches: await readFiles(controlPlanePatchFiles),
    };
  }
  const stored = (await listPatches())
    .filter(({ metadata }) => metadata.id.endsWith(`-${resume}-site`))
    .toSorted((a, b) => byVersion(a.metadata.id, b.metadata.id));
  // The cluster's patches are numbered from 100, and those of the control planes from 200.
  const numbered = (digit: string): string[] =>
    stored.filter(({ metadata }) => metadata.id.startsWith(digit)).map(({ spec }) => spec.data);
  return { sitePatches: numbered("1"), controlPlanePatches: numbered("2") };
}

/** Plans a run with read-only calls. */
export async function planTest(clients: Clients, options: Options): Promise<TestPlan> {
  for (const tool of ["kubectl", "talosctl"] as const) {
    await clients[tool](["version", "--client"]).catch((error) => {
      throw new Error(`Cannot run ${tool}; install it on the PATH: ${formatError(error)}`);
    });
  }
  const machines = selectMachines(await listMachines(clients), options.machines, options.resume);
  const controlPlaneCount = machines.length < 3 ? 1 : 3;
  return {
    cluster: options.resume ?? newClusterName(),
    controlPlanes: machines.slice(0, controlPlaneCount),
    workers: machines.slice(controlPlaneCount),
    diskEncryption: options.diskEncryption,
    ...await chooseVersions(clients, options, machines[0]?.talos ?? ""),
    ...await readSitePatches(options, () => clients.get("configpatches")),
  };
}
