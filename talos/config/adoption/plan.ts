// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the adoption of a running cluster: derives its secrets, versions, version contract and
 * patches, and proves that the server will generate the configurations that the machines run.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import { maskValues } from "../../../lib/lang/secret_references.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { loadConfig } from "../config_load.ts";
import { type Contract, contractOf, since } from "../contract.ts";
import { configFacts, parseDocuments } from "../documents.ts";
import type { MachineType } from "../generate/input.ts";
import { type Layout, layoutOf } from "../generate/layout.ts";
import { generateManagedBase } from "../generate/managed.ts";
import { applyPatches } from "../patch/patch.ts";
import { podAdminNamespaces, withoutPodAdmin, withPodAdmin } from "../pod_admin.ts";
import { enableReferences, insertSecrets } from "../secret_values.ts";
import { validateConfig } from "../validate/validate.ts";
import { comparable, differences, mainValue } from "./compare.ts";
import type { SecretNames } from "./credentials.ts";
import { type Edit, editsBetween } from "./edits.ts";
import {
  findBootConfig,
  findDisabledIpv6,
  findForeignKms,
  findReplaced,
  whyNoPatch,
} from "./findings.ts";
import { checkSigningCas } from "../secrets/signing_cas.ts";
import { type ClusterIdentity, identityOf } from "./identity.ts";
import {
  type DerivedPatch,
  derivePatches,
  type MachineEdits,
  patchesFor,
  patchesOf,
} from "./patches.ts";
import {
  applyAsServer,
  applyGiven,
  findOverridden,
  type GivenPatch,
  type PatchedConfig,
} from "./given_patches.ts";
import {
  checkDistinct,
  componentVersionsOf,
  load,
  type Loaded,
  onlyVersion,
  reading,
  refusal,
  type RunningMachine,
  usesHostEntries,
  withLayout,
} from "./running_machine.ts";

export type { RunningMachine };

/** A machine, and the configuration that the server will generate for it. */
export type PlannedMachine<M extends RunningMachine = RunningMachine> = M & {
  readonly machineType: MachineType;
  readonly layout: Layout;
  /** It has the running installer image, because only the server knows the name of its own. */
  readonly generated: string;
};

/** A message about some machines. */
export interface Finding {
  readonly message: string;
  readonly machines: readonly string[];
}

/** The result of {@linkcode planAdoption}. */
export interface AdoptionPlan<M extends RunningMachine = RunningMachine> extends ClusterIdentity {
  readonly talosVersion: string;
  readonly kubernetesVersion: string;
  readonly contract: Contract;
  /** That of the first control plane. */
  readonly layout: Layout;
  /** They apply before the derived patches of their scope. */
  readonly given: readonly GivenPatch[];
  readonly patches: readonly DerivedPatch[];
  /** The credentials to which the patches refer, by name. */
  readonly secrets: ReadonlyMap<string, string>;
  /** The namespaces whose pods have the role `os:admin`; absent if no node grants it. */
  readonly podAdmin: readonly string[] | undefined;
  /** Another server has given the workers host entries, which this server then maintains. */
  readonly bootsWithoutServer: boolean;
  readonly machines: readonly PlannedMachine<M>[];
  /** Settings that are not carried over, without an effect on the running cluster. */
  readonly notes: readonly Finding[];
  /** Differences that would change the running cluster. The plan is usable only without any. */
  readonly blockers: readonly Finding[];
}

type Shared = ClusterIdentity & Pick<AdoptionPlan, "kubernetesVersion" | "given">;

const KERNEL_ARGUMENTS = "machine.install.extraKernelArgs cannot be kept beside the documents of " +
  "Talos 1.14; move the arguments into the image's schematic, upgrade to it, and remove the field";

/** The server adds the join documents since this contract. Patches express older defaults. */
const OLDEST_MINOR = 5;

/**
 * Plans an adoption.
 *
 * @param join The join documents that the server will add.
 * @param contract The contract of an adoption that has begun. The default needs the fewest edits.
 * @param given The owner's patches. Only the remainder is derived.
 * @throws CodedError `failedPrecondition` if the machines are not one cluster with one version.
 */
export function planAdoption<M extends RunningMachine>(
  running: readonly M[],
  join: string,
  contract?: Contract,
  given: readonly GivenPatch[] = [],
): AdoptionPlan<M> {
  checkDistinct(running);
  const loaded = running.map((machine) => ({ ...machine, ...load(machine) }));
  const first = loaded.find(({ machineType }) => machineType === "controlplane");
  if (first === undefined) throw refusal("none of the nodes is a control plane");
  const layout = layoutOf(first.model);
  const identity = reading(first, () => identityOf(first.config));
  checkSigningCas(identity.bundle);
  const bootsWithoutServer = loaded.some(usesHostEntries);
  const machines = loaded.map((each) => withLayout(each, identity, layout));
  const podAdmin = machines.map(({ model }) => podAdminNamespaces(model)).find(Boolean);
  const versions = machines.map(({ name, talosVersion }) => [talosVersion, name] as const);
  const talosVersion = onlyVersion("Talos", versions);
  const shared = {
    ...identity,
    given,
    kubernetesVersion: onlyVersion("Kubernetes", machines.flatMap(componentVersionsOf)),
  };
  const chosen = contract ?? bestContract(machines, shared, talosMinor(talosVersion));
  const cluster = {
    ...shared,
    talosVersion,
    contract: chosen,
    layout,
    podAdmin,
    bootsWithoutServer,
  };
  return completePlan(machines, cluster, join, derivePatches);
}

/** A cluster that the server manages. */
export interface ManagedCluster {
  readonly controlPlane: RunningMachine;
  readonly contract: Contract;
  /** Its patches, with the values of their secrets. */
  readonly given: readonly GivenPatch[];
  /** The secrets that it has, whose names are taken. */
  readonly secretNames: SecretNames;
}

/** Plans the adoption of one more node, at the versions that it runs. Its patches are its own. */
export function planAddition<M extends RunningMachine>(
  running: M,
  join: string,
  { controlPlane, contract, given, secretNames }: ManagedCluster,
): AdoptionPlan<M> {
  const identity = reading(controlPlane, () => identityOf(controlPlane.config));
  const layout = layoutOf(load(controlPlane).model);
  const machine = withLayout({ ...running, ...load(running) }, identity, layout);
  const cluster = {
    ...identity,
    given,
    contract,
    layout,
    talosVersion: machine.talosVersion,
    kubernetesVersion: onlyVersion("Kubernetes", componentVersionsOf(machine)),
    podAdmin: podAdminNamespaces(machine.model),
    bootsWithoutServer: usesHostEntries(machine),
  };
  const derive: Derivation = (machines, names) =>
    machines.flatMap(({ id, edits }) => patchesOf(edits, { machineId: id }, names));
  return completePlan([machine], cluster, join, derive, secretNames);
}

type Derivation = (machines: readonly MachineEdits[], names: SecretNames) => DerivedPatch[];

function completePlan<M extends Loaded>(
  machines: readonly M[],
  cluster: Omit<AdoptionPlan, "patches" | "secrets" | "machines" | "notes" | "blockers">,
  join: string,
  derive: Derivation,
  names: SecretNames = new Map(),
): AdoptionPlan<M> {
  const { contract, given, podAdmin } = cluster;
  const changed = editsOf(machines, cluster, contract);
  const patches = derive(
    changed.map((each) => ({ ...each, edits: each.edits.filter((edit) => !whyNoPatch(edit)) })),
    names,
  );
  const secrets = new Map([...names].map(([value, name]) => [name, value]));
  const derived = patches.map((each) => ({
    ...each,
    text: enableReferences(each.stored, each.secrets),
  }));
  const planned = changed.map((machine) => {
    const base = baseOf(machine, cluster, contract);
    const texts = [join, ...patchesFor([...given, ...derived], machine).map(({ text }) => text)];
    // Derived patches have the form of the base, so only given ones need a conversion.
    const patched = given.length === 0
      ? applyPatches(base, texts)
      : applyAsServer(base, texts, machine.talosVersion);
    const generated = withSecrets(podAdmin ? withPodAdmin(patched) : patched, secrets);
    const refused = machine.edits.flatMap((edit) => whyNoPatch(edit) ?? []);
    const problems = refused.length > 0 ? refused : prove(machine, generated, contract)
      .map((message) => maskValues(message, [...secrets.values()]));
    const obstacles = [...findForeignKms(machine.model), ...findDisabledIpv6(machine)];
    return { ...machine, generated, problems: [...problems, ...obstacles] };
  });
  return {
    ...cluster,
    patches,
    secrets,
    machines: planned,
    notes: findingsOf(planned, (machine) => [
      ...machine.overridden,
      ...findReplaced(machine.model, machine.systemDisk),
      ...findBootConfig(machine),
    ]),
    blockers: findingsOf(planned, ({ problems }) => problems),
  };
}

function baseOf(machine: Loaded, shared: Shared, contract: Contract): string {
  const installImage = configFacts(parseDocuments(machine.config)).installImage ?? "";
  return generateManagedBase({ ...shared, contract, machineType: machine.machineType }, {
    installDisk: machine.systemDisk,
    installImage,
  }, machine.layout);
}

function withSecrets(config: string, secrets: ReadonlyMap<string, string>): string {
  const values = new Map([...secrets].map(([name, value]) => [name, { value, version: 1 }]));
  return values.size === 0 ? config : insertSecrets(config, values);
}

function editsOf<M extends Loaded>(machines: readonly M[], shared: Shared, contract: Contract) {
  const bases = new Map<string, PatchedConfig>();
  return machines.map((machine) => {
    const given = patchesFor(shared.given, machine);
    const key = `${machine.machineType} ${machine.layout} ${given.at(-1)?.machineId}`;
    const base = bases.get(key) ?? applyGiven(baseOf(machine, shared, contract), given, machine);
    bases.set(key, base);
    const edits = editsBetween(...comparable(base.model, withoutPodAdmin(machine.model)));
    return { ...machine, edits, applied: base.applied, overridden: findOverridden(base, edits) };
  });
}

/** `undefined` if a given patch does not fit the contract, as when it deletes a later default. */
function tryContract(
  machines: readonly Loaded[],
  shared: Shared,
  contract: Contract,
): Edit[] | undefined {
  try {
    return editsOf(machines, shared, contract).flatMap(({ edits }) => edits);
  } catch (error) {
    if (codeOf(error) !== "failedPrecondition") throw error;
  }
}

/** A hand-written configuration lacks many defaults, and would otherwise get a very old contract. */
function oldestMinorOf(machines: readonly Loaded[]): number {
  const has = (wanted: string) =>
    machines.some(({ model }) => model.some(({ kind }) => kind === wanted));
  return has("KubeletConfig") ? 14 : has("HostnameConfig") ? 12 : OLDEST_MINOR;
}

/** The contract with the fewest refused edits, then with the fewest edits, then the newest. */
function bestContract(machines: readonly Loaded[], shared: Shared, newest: number): Contract {
  let best = { contract: contractOf(1, newest), refused: Infinity, count: Infinity };
  for (let minor = newest; minor >= oldestMinorOf(machines); minor--) {
    const contract = contractOf(1, minor);
    const edits = tryContract(machines, shared, contract);
    if (edits === undefined) continue;
    const refused = edits.filter(whyNoPatch).length;
    if (refused < best.refused || refused === best.refused && edits.length < best.count) {
      best = { contract, refused, count: edits.length };
    }
  }
  return best.contract;
}

/** Checks the result of the patches as a text, as the server and the machine will read it. */
function prove(machine: Loaded, generated: string, contract: Contract): string[] {
  const mode = since(contract, 14) ? "cloud" : "metal";
  // From contract 1.14 on the server names no disk, without which Talos refuses the section.
  const install = mode === "cloud" && mainValue(loadConfig(generated), "machine", "install");
  return [
    ...install ? [KERNEL_ARGUMENTS] : [],
    ...differences(loadConfig(generated), machine.model).map((place) =>
      `${place} has a value that no config patch can produce; rewrite it, for example without ` +
      "repeated list items"
    ),
    ...validateConfig(generated, { talosVersion: machine.talosVersion, mode })
      .filter(({ severity }) => severity === "error")
      .map(({ message }) => `the server would refuse the configuration: ${message}`),
  ];
}

function findingsOf<M extends RunningMachine>(
  machines: readonly M[],
  messagesOf: (machine: M) => readonly string[],
): Finding[] {
  const all = machines.flatMap((machine) =>
    [...new Set(messagesOf(machine))].map((message) => ({ message, name: machine.name }))
  );
  return [...Map.groupBy(all, ({ message }) => message)].map(([message, same]) => ({
    message,
    machines: same.map(({ name }) => name),
  }));
}
