// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the cluster template that the options of `batuta ctl cluster create` describe. @module */

import { parseGoDuration, printDuration } from "../../../lib/lang/duration.ts";
import { basename, extname } from "node:path";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ANNOTATION_SECRETS,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineClass, type MachineStatus } from "../../../resources/machine/machine.ts";
import { setIdOf } from "../../../resources/templates/ids.ts";
import type {
  PatchItem,
  SetDocument,
  TemplateDocument,
} from "../../../resources/templates/model.ts";
import { readText } from "../../input_file.ts";
import { usageError } from "../../usage.ts";
import type { Server } from "../answers.ts";
import { resolveMachines } from "../machine/name.ts";
import { checkPatchText } from "../patch/write.ts";
import { readAddress } from "../settings/addresses.ts";
import { cniGroupIdOf } from "../../../resources/kubernetes/manifests.ts";
import { CNI_NAME, type CniChoice, readCni, WITHOUT_FLANNEL } from "../settings/cni.ts";
import { checkExtensions } from "../settings/extensions.ts";
import { withLinks } from "../settings/live_network.ts";
import { patchItemOf } from "../settings/scope.ts";
import { type VipOptions, vipPatchesOf } from "../settings/vip.ts";
import { readCount, readList, readSeconds, readSelector } from "../usage.ts";
import { readEndpoint } from "./endpoint.ts";
import {
  claimNamed,
  type Inventory,
  listFree,
  pickFree,
} from "../../../resources/templates/free_machines.ts";
import { chooseVersions, readInventory } from "./free_machines.ts";
import { readClusterLabels } from "./label.ts";
import { withSecretList } from "../../../resources/config/secret_list.ts";

/** The options that describe a new cluster. */
export interface TemplateOptions extends VipOptions {
  readonly cni?: string;
  readonly controlPlanes?: readonly string[];
  readonly workers?: readonly string[];
  readonly selector?: string;
  readonly class?: string;
  readonly controlPlaneSelector?: string;
  readonly controlPlaneClass?: string;
  readonly label?: readonly string[];
  readonly talos?: string;
  readonly kubernetes?: string;
  readonly patch?: readonly string[];
  readonly controlPlanePatch?: readonly string[];
  readonly workerPatch?: readonly string[];
  readonly extension?: readonly string[];
  readonly backupInterval?: string;
  readonly diskEncryption?: boolean;
  readonly tpm?: boolean;
  readonly joinTransport?: string;
  readonly embeddedDiscovery?: boolean;
  readonly controlPlaneEndpoint?: string;
  readonly serviceAccountIssuer?: string;
  readonly failureDomain?: string;
}

/** The server's KMS has slot 0. */
const TPM_KEYS = `machine:
  systemDiskEncryption:
    state:
      keys: [{ slot: 1, tpm: {} }]
    ephemeral:
      keys: [{ slot: 1, tpm: {} }]
`;

/** The machines of one role: named ones, or a count with a selector or a class. */
interface RoleRequest {
  readonly kind: SetDocument["kind"];
  readonly names: readonly string[];
  readonly count: number;
  readonly selector: string | undefined;
  readonly className: string | undefined;
  readonly patches: readonly PatchItem[];
}

/** The options after they are checked and their files are read. */
export interface ClusterRequest
  extends
    Pick<TemplateOptions, "talos" | "kubernetes" | "diskEncryption" | "tpm" | "embeddedDiscovery">,
    VipOptions {
  readonly cniChoice: CniChoice | undefined;
  readonly roles: readonly RoleRequest[];
  readonly patches: readonly PatchItem[];
  readonly extensions: readonly string[];
  readonly backupInterval: string | undefined;
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

/** Reads patches into the template, so that it needs no other files. */
function readPatches(option: string, values: readonly string[] = []): PatchItem[] {
  const used = new Set<string>();
  return values.map((value) => {
    // Without a colon or a line break, the value cannot be a patch.
    const path = value.startsWith("@") ? value.slice(1) : /[:\n]/.test(value) ? undefined : value;
    const text = path === undefined ? value : readText(path);
    const stem = basename(path ?? "", extname(path ?? "")).replace(/^\W+/, "") || "patch";
    let name = stem;
    for (let number = 2; used.has(name); number++) name = `${stem}-${number}`;
    used.add(name);
    const inline = checkPatchText(text, path === undefined ? option : `"${path}"`);
    const annotations = withSecretList({}, "", inline);
    return { name, inline, ...ANNOTATION_SECRETS in annotations && { annotations } };
  });
}

function readMachines(option: string, values: readonly string[] | undefined, least: number) {
  const names = readList(values);
  if (values !== undefined && names.length === 0) throw usageError(`${option} must not be empty`);
  const [first = String(least)] = names;
  return names.length < 2 && /^[-+]?\d+$/.test(first)
    ? { names: [], count: readCount(option, first, least) }
    : { names, count: 0 };
}

function readLabels(words: readonly string[] = []): Record<string, string> {
  return Object.fromEntries([...readClusterLabels(words)].map(([key, value]) => {
    if (value !== undefined) return [key, value];
    throw usageError(`--label must be key=value or key: got "${key}-"`);
  }));
}

function readDomainLabel(text: string): string {
  const [expected, isValid] = SETTINGS.failureDomain.syntax;
  if (isValid(text.trim())) return text.trim();
  throw usageError(`--failure-domain must be ${expected}: got "${text}"`);
}

/** Checks the options without a server. */
export function readClusterRequest(options: TemplateOptions): ClusterRequest {
  const { controlPlaneSelector, controlPlaneClass, backupInterval, failureDomain: domain } =
    options;
  const vip = options.vip === undefined ? undefined : readAddress("--vip", options.vip);
  const { controlPlaneEndpoint: endpoint = vip, serviceAccountIssuer: issuer } = options;
  if (options.interface !== undefined && vip === undefined) {
    throw usageError("--interface needs --vip");
  }
  if (options.tpm && !options.diskEncryption) throw usageError("--tpm needs --disk-encryption");
  const hasOwnSource = (controlPlaneSelector ?? controlPlaneClass) !== undefined;
  const planes: RoleRequest = {
    kind: "ControlPlane",
    ...readMachines("--control-planes", options.controlPlanes, 1),
    selector: hasOwnSource ? controlPlaneSelector : options.selector,
    className: hasOwnSource ? controlPlaneClass : options.class,
    patches: readPatches("--control-plane-patch", options.controlPlanePatch),
  };
  const workers: RoleRequest = {
    kind: "Workers",
    ...readMachines("--workers", options.workers, 0),
    selector: options.selector,
    className: options.class,
    patches: readPatches("--worker-patch", options.workerPatch),
  };
  if (hasOwnSource && planes.count === 0) {
    throw usageError(
      "a selector or a class for the control planes needs a number in --control-planes",
    );
  }
  const isUnused = (hasOwnSource || planes.count === 0) && workers.count === 0;
  if (isUnused && (options.selector ?? options.class) !== undefined) {
    throw usageError("--selector and --class need a number in --control-planes or --workers");
  }
  const interval = backupInterval === undefined ? undefined : readInterval(backupInterval);
  const hasWorkers = workers.count + workers.names.length + workers.patches.length > 0;
  return {
    ...options,
    roles: hasWorkers ? [planes, workers] : [planes],
    patches: readPatches("--patch", options.patch),
    cniChoice: options.cni === undefined ? undefined : readCni(options.cni),
    extensions: [...new Set(readList(options.extension))],
    backupInterval: interval,
    labels: readLabels(options.label),
    annotations: {
      ...(endpoint === undefined ? {} : { [SETTINGS.endpoint.key]: readEndpoint(endpoint) }),
      ...(issuer === undefined ? {} : { [SETTINGS.issuer.key]: issuer.trim() }),
      ...(domain === undefined ? {} : { [SETTINGS.failureDomain.key]: readDomainLabel(domain) }),
      ...options.joinTransport && { [SETTINGS.joinTransport.key]: options.joinTransport },
    },
  };
}

/** Whether there are no workers, and no patch lets pods run on the control planes. */
export function lacksRoomForPods({ roles, patches }: ClusterRequest): boolean {
  const allows =
    /^[^#\n]*(?:allowSchedulingOn\w+"?: *(?:true|yes|on)\b|taints"?:[^]*\$patch"?: *"?delete)/im;
  return roles.length === 1 &&
    ![...patches, ...roles.flatMap((role) => role.patches)].some(({ inline = "" }) =>
      allows.test(inline)
    );
}

/** The selectors that a role's machines match; `undefined` if a provider creates the machines. */
async function selectorsOf(
  state: State,
  { selector, className }: RoleRequest,
): Promise<readonly string[] | undefined> {
  if (className === undefined) return selector === undefined ? [] : [selector];
  const classes = await findResources(state, MachineClass);
  const found = classes.find(({ metadata }) => metadata.id === className)?.spec;
  if (found !== undefined) return found.autoProvision ? undefined : found.matchLabels;
  const nearest = findNearest(className, classes.map(({ metadata }) => metadata.id));
  throw new CodedError(
    "notFound",
    `Cannot find machine class "${className}": ${
      nearest ? `did you mean "${nearest}"?` : 'see "batuta ctl get machineclasses"'
    }`,
  );
}

/** Adds the patches of a VIP. A class has not picked its machines yet, so they share one link name. */
async function withVip(
  state: State,
  sets: readonly SetDocument[],
  { name, talos, candidates, ...options }: VipOptions & {
    readonly name: string;
    readonly talos: string;
    readonly candidates: ReadonlySet<Resource<typeof MachineStatus>>;
  },
): Promise<readonly TemplateDocument[]> {
  const [planes, ...workers] = sets;
  if (options.vip === undefined || planes === undefined) return sets;
  const machines = planes.machines === undefined ? [...candidates] : await Promise.all(
    [...candidates].filter(({ metadata }) => planes.machines?.includes(metadata.id))
      .map((machine) => withLinks(state, machine)),
  );
  const { shared, byMachine } = vipPatchesOf(machines, talos, options);
  const patch = patchItemOf({ [LABEL_MACHINE_SET]: setIdOf(name, planes) }, "vip", shared);
  return [
    { ...planes, patches: [...planes.patches ?? [], patch] },
    ...workers,
    ...[...byMachine].map(([id, text]): TemplateDocument => ({
      kind: "Machine",
      name: id,
      patches: [patchItemOf({ [LABEL_CLUSTER]: name, [LABEL_CLUSTER_MACHINE]: id }, "vip", text)],
    })),
  ];
}

/** Chooses the machines of each role, and the versions that suit them. */
async function chooseMachines(
  state: State,
  inventory: Inventory,
  named: readonly string[][],
  request: ClusterRequest,
) {
  const [{ roles, annotations }, taken] = [request, new Set<string>()];
  claimNamed(inventory, named.flat(), taken);
  const candidates = new Set(inventory.machines.filter(({ metadata }) => taken.has(metadata.id)));
  for (const role of roles.filter(({ count }) => count > 0)) {
    if (role.selector !== undefined) readSelector(role.selector);
    const selectors = await selectorsOf(state, role);
    for (const machine of selectors ? listFree(inventory, selectors) : []) candidates.add(machine);
  }
  const { talos, kubernetes } = chooseVersions(inventory, [...candidates], request);
  const label = annotations[SETTINGS.failureDomain.key];
  const spread = label === undefined ? undefined : { label, present: [] };
  const sets = roles.map(({ kind, count, selector, className, patches }, at): SetDocument => {
    if (count === 0) return { kind, machines: named[at], patches };
    if (className) return { kind, machineClass: { name: className, size: count }, patches };
    const role = kind === "Workers" ? "the workers" : "the control planes";
    return {
      kind,
      machines: pickFree(inventory, { count, selector, talos, role, spread }, taken),
      patches,
    };
  });
  return { sets, talos, kubernetes, candidates };
}

/** Chooses the machines and the versions, and returns the documents of the template. */
export async function buildTemplate(
  server: Server,
  name: string,
  request: ClusterRequest,
): Promise<TemplateDocument[]> {
  const { state } = server;
  const { roles, cniChoice: cni, labels, annotations, backupInterval: interval } = request;
  const named = await Promise.all(roles.map(({ names }) => resolveMachines(state, names)));
  const picks = roles.some(({ count }) => count > 0);
  const inventory = await readInventory(server, { named: named.flat(), picks });
  const { sets, talos, kubernetes, candidates } = await chooseMachines(
    state,
    inventory,
    named,
    request,
  )
    .catch(async (error) => {
      if (!picks || codeOf(error) === undefined) throw error;
      // A refusal also counts the machines of other clusters, and knows their labels.
      return await chooseMachines(state, await readInventory(server), named, request);
    });
  const extensions = await checkExtensions(state, talos, request.extensions);
  // With the IDs of `cluster set`, that command can change the settings later.
  const cluster = { [LABEL_CLUSTER]: name };
  const patches = [
    ...request.patches,
    ...request.tpm ? [patchItemOf(cluster, "tpm", TPM_KEYS)] : [],
    ...cni?.hasFlannel === false ? [patchItemOf(cluster, CNI_NAME, WITHOUT_FLANNEL)] : [],
  ];
  const manifests = cni?.manifests === undefined ? undefined : [
    {
      name: CNI_NAME,
      idOverride: cniGroupIdOf(name),
      mode: "full" as const,
      inline: cni.manifests,
    },
  ];
  const members = await withVip(state, sets, { ...request, name, talos, candidates });
  const features = {
    ...request.diskEncryption ? { diskEncryption: true } : {},
    ...request.embeddedDiscovery
      ? { useEmbeddedDiscoveryService: true, disablePublicDiscoveryService: true }
      : {},
    ...interval === undefined ? {} : { backupConfiguration: { interval } },
  };
  return [{
    kind: "Cluster",
    name,
    ...(Object.keys(labels).length === 0 ? {} : { labels }),
    ...(Object.keys(annotations).length === 0 ? {} : { annotations }),
    talos: { version: `v${talos}` },
    kubernetes: { version: `v${kubernetes}`, manifests },
    features: Object.keys(features).length === 0 ? undefined : features,
    systemExtensions: extensions.length === 0 ? undefined : extensions,
    patches,
  }, ...members];
}

/** Templates take only Go's syntax, which has no days. */
function readInterval(text: string): string {
  const seconds = readSeconds("--backup-interval", text, "1h or 24h");
  return parseGoDuration(text.trim()) === undefined ? printDuration(seconds) : text.trim();
}
