// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the configuration and the versions of a machine that is to be adopted. @module */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { versionOfImage } from "../../../lib/lang/version.ts";
import { type ConfigModel, loadConfig } from "../config_load.ts";
import { draftOf } from "../convert/draft.ts";
import { parseDocuments } from "../documents.ts";
import type { MachineType } from "../generate/input.ts";
import { type Layout, layoutOf } from "../generate/layout.ts";
import { routeInText, setHostEntries, setWorkerEndpoint } from "../generate/worker_endpoint.ts";
import { COMPONENTS, settingsOf } from "../kubernetes_components.ts";
import { mainValue } from "./compare.ts";
import { isComplete } from "./findings.ts";
import type { ClusterIdentity } from "./identity.ts";
import { beforeAdoption } from "./join_documents.ts";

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

/** A machine with its parsed configuration. */
export interface Loaded extends RunningMachine {
  readonly machineType: MachineType;
  readonly model: ConfigModel;
  readonly layout: Layout;
}

/** The error for a cluster that cannot be adopted. */
export function refusal(reason: string): CodedError {
  return new CodedError("failedPrecondition", `Cannot adopt the cluster: ${reason}`);
}

/** Names the machine in an error about its configuration. */
export function reading<T>({ name }: RunningMachine, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    throw refusal(`cannot use the configuration of ${name}: ${formatError(error)}`);
  }
}

/** Parses the configuration that the machine had before the adoption. */
export function load(machine: RunningMachine): Pick<Loaded, "machineType" | "model"> {
  const model = reading(machine, () => loadConfig(beforeAdoption(machine.config)));
  if (!isComplete(model)) throw refusal(`${machine.name} is not configured as a cluster member`);
  const type = mainValue(model, "machine", "type");
  return {
    model,
    machineType: type === "controlplane" || type === "init" ? "controlplane" : "worker",
  };
}

/** Whether a server has given the worker the addresses of its control planes. */
export function usesHostEntries(
  { config, machineType }: Pick<Loaded, "config" | "machineType">,
): boolean {
  return machineType === "worker" && routeInText(config) !== undefined;
}

/** Adds the layout, and removes the route of another server. */
export function withLayout<M extends Omit<Loaded, "layout">>(
  machine: M,
  { endpoint }: ClusterIdentity,
  ofCluster: Layout,
): M & Loaded {
  return {
    ...machine,
    model: usesHostEntries(machine) ? withoutRoute(machine.model, endpoint) : machine.model,
    layout: layoutOf(machine.model, ofCluster),
  };
}

/** The server adds the route after all patches, so no patch is derived from it. */
function withoutRoute(model: ConfigModel, endpoint: string): ConfigModel {
  const draft = draftOf(model);
  setHostEntries(draft, undefined);
  setWorkerEndpoint(draft, endpoint);
  return [...draft.values()];
}

/** Refuses machines that share a UUID. */
export function checkDistinct(machines: readonly RunningMachine[]): void {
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

/** The one version that all run. Refuses several. */
export function onlyVersion(
  what: string,
  users: readonly (readonly [version: string, string])[],
): string {
  const groups = [...Map.groupBy(users, ([version]) => version)];
  const [first, second] = groups;
  if (first !== undefined && second === undefined) return first[0];
  const list = groups.map(([version, names]) =>
    `${version} (${names.map(([, name]) => name).join(", ")})`
  );
  throw refusal(`it runs several ${what} versions: ${list.join(", ")}; finish the upgrade first`);
}

/** The versions of the machine's Kubernetes components. */
export function componentVersionsOf({ name, config, machineType }: Loaded): [string, string][] {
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
