// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the adoption of a running cluster: derives its secrets, versions, version contract and
 * patches, and proves that the server will generate the configurations that the machines run.
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { maskValues } from "../../../lib/lang/secret_references.ts";
import { talosMinor, versionOfImage } from "../../../lib/lang/version.ts";
import { type ConfigModel, loadConfig } from "../config_load.ts";
import { type Contract, contractOf, since } from "../contract.ts";
import { draftOf } from "../convert/draft.ts";
import { configFacts, parseDocuments } from "../documents.ts";
import type { MachineType } from "../generate/input.ts";
import { type Layout, layoutOf } from "../generate/layout.ts";
import { generateManagedBase } from "../generate/managed.ts";
import { routeInText, setHostEntries, setWorkerEndpoint } from "../generate/worker_endpoint.ts";
import { COMPONENTS, settingsOf } from "../kubernetes_components.ts";
import { applyPatches } from "../patch/patch.ts";
import { podAdminNamespaces, withoutPodAdmin, withPodAdmin } from "../pod_admin.ts";
import { enableReferences, insertSecrets } from "../secret_values.ts";
import { validateConfig } from "../validate/validate.ts";
import { comparable, differences, mainValue } from "./compare.ts";
import type { SecretNames } from "./credentials.ts";
import { editsBetween } from "./edits.ts";
import {
  findBootConfig,
  findForeignKms,
  findReplaced,
  isComplete,
  whyNoPatch,
} from "./findings.ts";
import { type ClusterIdentity, identityOf } from "./identity.ts";
import { beforeAdoption } from "./join_documents.ts";
import { type DerivedPatch, derivePatches, patchesFor } from "./patches.ts";

/** A machine of the running cluster. */
export interface RunningMachine {
  /** Its UUID. */
  readonly id: string;
  /** The name by which messages refer to it. */
  readonly name: string;
  /** Without a leading `v`. */
  readonly talosVersion: string;
  readonly systemDisk: string;
  readonly config: string;
  readonly platform?: string;
  readonly cmdline?: string;
}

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

interface Loaded extends RunningMachine {
  readonly machineType: MachineType;
  readonly model: ConfigModel;
  readonly layout: Layout;
}

type Shared = ClusterIdentity & { readonly kubernetesVersion: string };

/** The server adds the join documents since this contract. Patches express older defaults. */
const OLDEST_MINOR = 5;

/**
 * Plans an adoption.
 *
 * @param join The join documents that the server will add.
 * @param contract The contract of an adoption that has begun. The default needs the fewest edits.
 * @throws CodedError `failedPrecondition` if the machines are not one cluster with one version.
 */
export function planAdoption<M extends RunningMachine>(
  running: readonly M[],
  join: string,
  contract?: Contract,
): AdoptionPlan<M> {
  checkDistinct(running);
  const loaded = running.map((machine) => ({ ...machine, ...load(machine) }));
  const first = loaded.find(({ machineType }) => machineType === "controlplane");
  if (first === undefined) throw refusal("none of the nodes is a control plane");
  const layout = layoutOf(first.model);
  const identity = reading(first, () => identityOf(first.config));
  const bootsWithoutServer = loaded.some(usesHostEntries);
  const machines = loaded.map((each) => ({
    ...each,
    model: usesHostEntries(each) ? withoutRoute(each.model, identity.endpoint) : each.model,
    layout: layoutOf(each.model, layout),
  }));
  const podAdmin = machines.map(({ model }) => podAdminNamespaces(model)).find(Boolean);
  const versions = machines.map(({ name, talosVersion }) => [talosVersion, name] as const);
  const talosVersion = onlyVersion("Talos", versions);
  const shared = {
    ...identity,
    kubernetesVersion: onlyVersion("Kubernetes", machines.flatMap(componentVersionsOf)),
  };
  const chosen = contract ?? bestContract(machines, shared, talosMinor(talosVersion));
  const changed = editsOf(machines, shared, chosen);
  const names: SecretNames = new Map();
  const patches = derivePatches(
    changed.map((each) => ({ ...each, edits: each.edits.filter((edit) => !whyNoPatch(edit)) })),
    names,
  );
  const secrets = new Map([...names].map(([value, name]) => [name, value]));
  const planned = changed.map((machine) => {
    const own = patchesFor(patches, machine);
    const generated = generate(baseOf(machine, shared, chosen), join, own, secrets, !!podAdmin);
    const refused = machine.edits.flatMap((edit) => whyNoPatch(edit) ?? []);
    const problems = refused.length > 0 ? refused : prove(machine, generated, chosen)
      .map((message) => maskValues(message, [...secrets.values()]));
    return { ...machine, generated, problems: [...problems, ...findForeignKms(machine.model)] };
  });
  return {
    ...shared,
    talosVersion,
    contract: chosen,
    layout,
    patches,
    secrets,
    podAdmin,
    bootsWithoutServer,
    machines: planned,
    notes: findingsOf(
      planned,
      (machine) => [...findReplaced(machine.model, machine.systemDisk), ...findBootConfig(machine)],
    ),
    blockers: findingsOf(planned, ({ problems }) => problems),
  };
}

function refusal(reason: string): CodedError {
  return new CodedError("failedPrecondition", `Cannot adopt the cluster: ${reason}`);
}

function reading<T>({ name }: RunningMachine, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    throw refusal(`cannot use the configuration of ${name}: ${formatError(error)}`);
  }
}

function load(machine: RunningMachine): Pick<Loaded, "machineType" | "model"> {
  const model = reading(machine, () => loadConfig(beforeAdoption(machine.config)));
  if (!isComplete(model)) throw refusal(`${machine.name} is not configured as a cluster member`);
  const type = mainValue(model, "machine", "type");
  return {
    model,
    machineType: type === "controlplane" || type === "init" ? "controlplane" : "worker",
  };
}

function usesHostEntries({ config, machineType }: Pick<Loaded, "config" | "machineType">): boolean {
  return machineType === "worker" && routeInText(config) !== undefined;
}

/** The server adds the route after all patches, so no patch is derived from it. */
function withoutRoute(model: ConfigModel, endpoint: string): ConfigModel {
  const draft = draftOf(model);
  setHostEntries(draft, undefined);
  setWorkerEndpoint(draft, endpoint);
  return [...draft.values()];
}

function checkDistinct(machines: readonly RunningMachine[]): void {
  for (const [id, same] of Map.groupBy(machines, ({ id }) => id)) {
    if (same.length === 1) continue;
    throw refusal(
      `${
        same.map(({ name }) => name).join(" and ")
      } have the same UUID, ${id}; give each machine ` +
        'its own, in the firmware or with "talosctl meta write 0x0f UUID" and a reboot',
    );
  }
}

function onlyVersion(what: string, users: readonly (readonly [version: string, string])[]): string {
  const groups = [...Map.groupBy(users, ([version]) => version)];
  const [first, second] = groups;
  if (first !== undefined && second === undefined) return first[0];
  const list = groups.map(([version, names]) =>
    `${version} (${names.map(([, name]) => name).join(", ")})`
  );
  throw refusal(`it runs several ${what} versions: ${list.join(", ")}; finish the upgrade first`);
}

function componentVersionsOf({ name, config, machineType }: Loaded): [string, string][] {
  const documents = parseDocuments(config);
  const components = machineType === "worker" ? ["kubelet"] as const : COMPONENTS;
  return components.flatMap((component): [string, string][] => {
    const { image, isDisabled } = settingsOf(documents, component);
    const version = versionOfImage(image);
    // A component without an image runs the default version of Talos, unless it is left out.
    if (isDisabled || image === "" && component === "kube-proxy") return [];
    if (version !== undefined) return [[version, `${component} on ${name}`]];
    throw refusal(
      `the configuration of ${name} has no image with a version tag for ${component}; ` +
        'run "talosctl upgrade-k8s --to VERSION" with the running version, which sets it',
    );
  });
}

function baseOf(machine: Loaded, shared: Shared, contract: Contract): string {
  const installImage = configFacts(parseDocuments(machine.config)).installImage ?? "";
  return generateManagedBase({ ...shared, contract, machineType: machine.machineType }, {
    installDisk: machine.systemDisk,
    installImage,
  }, machine.layout);
}

/** Takes the same steps as the server. */
function generate(
  base: string,
  join: string,
  patches: readonly DerivedPatch[],
  secrets: ReadonlyMap<string, string>,
  hasPodAdmin: boolean,
): string {
  const texts = patches.map(({ stored, secrets }) => enableReferences(stored, secrets));
  const patched = applyPatches(base, [join, ...texts]);
  const values = new Map([...secrets].map(([name, value]) => [name, { value, version: 1 }]));
  const text = hasPodAdmin ? withPodAdmin(patched) : patched;
  return values.size === 0 ? text : insertSecrets(text, values);
}

function editsOf<M extends Loaded>(machines: readonly M[], shared: Shared, contract: Contract) {
  const bases = new Map<string, ConfigModel>();
  return machines.map((machine) => {
    const key = `${machine.machineType} ${machine.layout}`;
    const base = bases.get(key) ?? loadConfig(baseOf(machine, shared, contract));
    bases.set(key, base);
    return { ...machine, edits: editsBetween(...comparable(base, withoutPodAdmin(machine.model))) };
  });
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
    const edits = editsOf(machines, shared, contract).flatMap(({ edits }) => edits);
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
  return [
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
