// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the state of a machine's kubelet and static pods, for the health gate.
 *
 * Every timestamp here comes from the machine's clock. Compare them only with each other.
 *
 * @module
 */

import { type DescMessage, fromBinary, type MessageShape } from "@bufbuild/protobuf";
import { type Timestamp, timestampMs } from "@bufbuild/protobuf/wkt";
import { codeOf } from "../lib/base/errors.ts";
import type { Resource } from "../proto/gen/cosi/resource_pb.ts";
import {
  APIServerConfigSpecSchema,
  ConfigStatusSpecSchema,
  ControllerManagerConfigSpecSchema,
  KubeletConfigSpecSchema,
  KubeletSpecSpecSchema,
  NodenameSpecSchema,
  SchedulerConfigSpecSchema,
  StaticPodSpecSchema,
  StaticPodStatusSpecSchema,
} from "../proto/gen/talos/resource/k8s_pb.ts";
import { ConfigSpecSchema, ServiceSpecSpecSchema } from "../proto/gen/talos/resource/etcd_pb.ts";
import { ServiceSpecSchema } from "../proto/gen/talos/resource/v1alpha1_pb.ts";
import { type EtcdProcess, missingEtcdSettings } from "./etcd_process.ts";
import { type ExtraArgs, extraArgsOf, missingFlags } from "./extra_args.ts";

/** A running Talos service. */
export interface RunningService {
  /** Talos creates the Service resource anew for each process. */
  readonly startedMs: number;
  readonly isHealthy: boolean;
}

/** The configuration that Talos has rendered for the kubelet. */
export interface KubeletSpec {
  /** When Talos first rendered it in this boot. */
  readonly createdMs: number;
  /** When the spec or the kubelet's secrets last changed. Either change restarts the kubelet. */
  readonly updatedMs: number;
  /** Extra arguments and configuration keys that Talos accepted but could not render. */
  readonly unrendered: readonly string[];
  /** The image, the arguments and the configuration. Only for comparison: it may hold secrets. */
  readonly rendered?: unknown;
}

/** A control plane component as Talos has rendered it. */
export interface StaticPod {
  /** For example `kube-apiserver`. */
  readonly name: string;
  readonly image: string;
  /** The `talos.dev/` annotations: the versions of the pod's configuration and secrets. */
  readonly versions: Readonly<Record<string, string>>;
  /** False while the pod definition is older than the component's configuration. */
  readonly isRendered: boolean;
  /** The extra arguments that the pod lacks. Talos keeps the old pod if it denies one of them. */
  readonly missingFlags?: readonly string[];
  /** The kubelet's report in this boot, up to 15 seconds old. Absent before the first report. */
  readonly status: PodStatus | undefined;
}

/** The status of a static pod's container. */
export interface PodStatus {
  readonly isReady: boolean;
  /** Why the container does not run. */
  readonly reason: string;
  /** The count continues after a reboot, and starts again with a new pod. */
  readonly restarts?: number;
  /** The ID of the container that exited last; empty if none has. */
  readonly exitedContainer?: string;
}

/** The Kubernetes components of one machine. */
export interface MachineComponents {
  /** Empty until the machine has a node name. */
  readonly nodename: string;
  /** False if the kubelet is configured not to register a Node. */
  readonly registersNode: boolean;
  /** Absent while the kubelet is not running. */
  readonly kubelet: RunningService | undefined;
  readonly kubeletSpec: KubeletSpec | undefined;
  /** Talos's own health check of etcd. Absent on workers. */
  readonly isEtcdHealthy?: boolean | undefined;
  /** Absent on workers, on older Talos, and before etcd has been started. */
  readonly etcdProcess?: EtcdProcess | undefined;
  /** Empty on workers. */
  readonly staticPods: readonly StaticPod[];
  /**
   * The version that the files of the static pods must have, and the one that Talos has rendered.
   * Talos keeps the old files and pods if it cannot render new ones. Absent on workers.
   */
  readonly podFiles?: { readonly wanted: string; readonly rendered: string } | undefined;
}

interface Kind {
  readonly namespace: string;
  readonly type: string;
}

interface Reply {
  readonly resource?: Resource | undefined;
}

/** The resources of a machine: its state service, or watches of that service. */
export interface ResourceSource {
  get(ref: Kind & { readonly id: string }, deadline: Deadline): Promise<Reply>;
  list(kind: Kind, deadline: Deadline): AsyncIterable<Reply>;
}

/** The limits of a call. */
export interface Deadline {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/** The resource type of each control plane component's configuration. */
const POD_CONFIGS = {
  "kube-apiserver": ["APIServerConfigs", APIServerConfigSpecSchema],
  "kube-controller-manager": ["ControllerManagerConfigs", ControllerManagerConfigSpecSchema],
  "kube-scheduler": ["SchedulerConfigs", SchedulerConfigSpecSchema],
} as const;

type PodName = keyof typeof POD_CONFIGS;

interface PodConfig {
  /** The version of the resource that the pod is rendered from. */
  readonly version: string | undefined;
  readonly extraArgs: ExtraArgs;
}

/** Limits what a machine can make the server hold. */
export const MAX_LISTED = 1_000;

/** The inputs of the pods' files. Talos joins their versions in this order. */
const FILE_INPUTS = [
  ["AdmissionControlConfigs.kubernetes.talos.dev", "admission-control"],
  ["AuditPolicyConfigs.kubernetes.talos.dev", "audit-policy"],
  ["AuthorizationConfigs.kubernetes.talos.dev", "authorization"],
  ["SchedulerConfigs.kubernetes.talos.dev", "final-kube-scheduler", "kube-scheduler"],
  ["AuthenticationConfigs.kubernetes.talos.dev", "authentication-config"],
] as const;

const SCHEDULER_INPUT = FILE_INPUTS.findIndex(([type]) => type.startsWith("SchedulerConfigs"));

const PODS = Object.keys(POD_CONFIGS) as PodName[];

/** Reads a service; `undefined` while it is not running. */
export async function readService(
  state: ResourceSource,
  id: string,
  deadline: Deadline,
): Promise<RunningService | undefined> {
  const service = await findOnMachine(
    state,
    ["runtime", "Services.v1alpha1.talos.dev", id],
    deadline,
  );
  const { running, healthy, unknown } = specOf(ServiceSpecSchema, service);
  if (!running) return undefined;
  return { startedMs: msOf(service?.metadata?.created), isHealthy: healthy && !unknown };
}

/**
 * Reads the components in two round trips. The kubelet and the static pods are read after their
 * configuration, so a change in between is seen.
 */
export async function readComponents(
  state: ResourceSource,
  isControlPlane: boolean,
  deadline: Deadline,
): Promise<MachineComponents> {
  const [name, kubeletSpec, missingSettings, inputs, ...configs] = await Promise.all([
    findOnMachine(state, ["k8s", "Nodenames.kubernetes.talos.dev", "nodename"], deadline),
    readKubeletSpec(state, deadline),
    isControlPlane ? readMissingEtcdSettings(state, deadline) : undefined,
    isControlPlane ? readFileInputs(state, deadline) : undefined,
    ...(isControlPlane ? PODS : []).map((pod) => readPodConfig(state, pod, deadline)),
  ]);
  const { nodename, skipNodeRegistration } = specOf(NodenameSpecSchema, name);
  const [kubelet, etcd, staticPods, files] = await Promise.all([
    readService(state, "kubelet", deadline),
    isControlPlane ? readService(state, "etcd", deadline) : undefined,
    isControlPlane ? readStaticPods(state, configs, nodename, deadline) : [],
    inputs === undefined ? undefined : findOnMachine(
      state,
      ["controlplane", "ConfigStatuses.kubernetes.talos.dev", "static-pods"],
      deadline,
    ),
  ]);
  const podFiles = inputs && comparePodFiles(inputs, specOf(ConfigStatusSpecSchema, files).version);
  const registersNode = !skipNodeRegistration;
  const isEtcdHealthy = isControlPlane ? etcd?.isHealthy === true : undefined;
  const etcdProcess = missingSettings && { startedMs: etcd?.startedMs, missingSettings };
  const ofControlPlane = { isEtcdHealthy, etcdProcess, staticPods, podFiles };
  return { nodename, registersNode, kubelet, kubeletSpec, ...ofControlPlane };
}

async function readMissingEtcdSettings(
  state: ResourceSource,
  deadline: Deadline,
): Promise<string[] | undefined> {
  const read = (type: string) => findOnMachine(state, ["etcd", type, "etcd"], deadline);
  const service = await read("EtcdServiceSpecs.etcd.talos.dev");
  const config = service && await read("EtcdConfigs.etcd.talos.dev");
  return config &&
    missingEtcdSettings(specOf(ConfigSpecSchema, config), specOf(ServiceSpecSpecSchema, service));
}

/** The joined versions; `undefined` before Talos has derived them from the configuration. */
async function readFileInputs(
  state: ResourceSource,
  deadline: Deadline,
): Promise<string[] | undefined> {
  const versions = await Promise.all(FILE_INPUTS.map(async ([type, ...ids]) => {
    const found = await listOnMachine(state, ["controlplane", type], ids, deadline);
    return found.find(Boolean)?.metadata?.version ?? "";
  }));
  return versions[0] === "" ? undefined : versions;
}

/** Talos 1.14.0 and later leaves out the scheduler's version, unlike its release candidates. */
function comparePodFiles(
  inputs: readonly string[],
  rendered: string,
): MachineComponents["podFiles"] {
  const withoutScheduler = inputs.toSpliced(SCHEDULER_INPUT, 1).join("");
  return { wanted: rendered === withoutScheduler ? rendered : inputs.join(""), rendered };
}

async function readKubeletSpec(
  state: ResourceSource,
  deadline: Deadline,
): Promise<KubeletSpec | undefined> {
  const [desired, spec, secrets] = await Promise.all([
    findOnMachine(state, ["k8s", "KubeletConfigs.kubernetes.talos.dev", "kubelet"], deadline),
    findOnMachine(state, ["k8s", "KubeletSpecs.kubernetes.talos.dev", "kubelet"], deadline),
    findOnMachine(state, ["secrets", "KubeletSecrets.secrets.talos.dev", "kubelet"], deadline),
  ]);
  if (spec === undefined) return undefined;
  const wanted = specOf(KubeletConfigSpecSchema, desired);
  const [extraArgs, { extraConfig = {} }] = [extraArgsOf(wanted), wanted];
  const { image, args, config = {} } = specOf(KubeletSpecSpecSchema, spec);
  const missingArgs = Object.entries(extraArgs).filter(([flag, { values }]) =>
    values.length > 0 && !args.some((arg) => arg.startsWith(`--${flag}=`))
  );
  // The rendered configuration omits empty values.
  const missingKeys = Object.entries(extraConfig).filter(([key, value]) =>
    value && (typeof value !== "object" || Object.keys(value).length > 0) && !(key in config)
  );
  return {
    createdMs: msOf(spec.metadata?.created),
    updatedMs: Math.max(msOf(spec.metadata?.updated), msOf(secrets?.metadata?.updated)),
    rendered: { image, args, config },
    unrendered: [...missingArgs, ...missingKeys].map(([key]) => key),
  };
}

async function readPodConfig(
  state: ResourceSource,
  name: PodName,
  deadline: Deadline,
): Promise<PodConfig> {
  const [type, schema] = POD_CONFIGS[name];
  const kind = ["controlplane", `${type}.kubernetes.talos.dev`] as const;
  const [final, plain] = await listOnMachine(state, kind, [`final-${name}`, name], deadline);
  // Talos 1.14 renders the pod from a "final" configuration, which includes the defaults.
  return {
    version: (final ?? plain)?.metadata?.version,
    extraArgs: extraArgsOf(specOf(schema, plain)),
  };
}

/** @param configs The configuration of each of {@linkcode PODS}. */
async function readStaticPods(
  state: ResourceSource,
  configs: readonly PodConfig[],
  nodename: string,
  deadline: Deadline,
): Promise<StaticPod[]> {
  const statusIds = PODS.map((name) => `kube-system/${name}-${nodename}`);
  const [definitions, reports] = await Promise.all([
    listOnMachine(state, ["k8s", "StaticPods.kubernetes.talos.dev"], PODS, deadline),
    listOnMachine(state, ["k8s", "StaticPodStatuses.kubernetes.talos.dev"], statusIds, deadline),
  ]);
  return PODS.flatMap((name, at) => {
    const definition = definitions[at];
    return definition === undefined ? [] : staticPodOf(name, definition, configs[at], reports[at]);
  });
}

function staticPodOf(
  name: string,
  definition: Resource,
  config: PodConfig | undefined,
  report: Resource | undefined,
): StaticPod {
  const { pod } = specOf(StaticPodSpecSchema, definition);
  const container = valueAt(pod, "spec", "containers", "0");
  const args = ["command", "args"].flatMap((key) => valueAt(container, key)).map(textOf);
  const versions = Object.fromEntries(
    Object.entries(valueAt(pod, "metadata", "annotations") ?? {})
      .filter(([key]) => key.startsWith("talos.dev/"))
      .map(([key, value]) => [key, textOf(value)]),
  );
  return {
    name,
    image: textOf(valueAt(container, "image")),
    versions,
    isRendered: config?.version === undefined ||
      config.version === versions["talos.dev/config-version"],
    missingFlags: missingFlags(config?.extraArgs ?? {}, args),
    status: report && podStatusOf(specOf(StaticPodStatusSpecSchema, report).podStatus),
  };
}

function podStatusOf(status: unknown): PodStatus {
  const ready = Object.values(valueAt(status, "conditions") ?? {})
    .find((condition) => valueAt(condition, "type") === "Ready");
  const container = valueAt(status, "containerStatuses", "0");
  const exited = valueAt(container, "state", "terminated") ??
    valueAt(container, "lastState", "terminated");
  return {
    isReady: valueAt(ready, "status") === "True",
    reason: textOf(valueAt(container, "state", "waiting", "reason")),
    restarts: Number(valueAt(container, "restartCount")) || 0,
    exitedContainer: textOf(valueAt(exited, "containerID")).replace(/^\w+:\/\//, ""),
  };
}

/** Reads a resource of a machine; `undefined` if the machine does not have it. */
export async function findOnMachine(
  state: ResourceSource,
  [namespace, type, id]: readonly [string, string, string],
  deadline: Deadline,
): Promise<Resource | undefined> {
  try {
    return (await state.get({ namespace, type, id }, deadline)).resource;
  } catch (error) {
    if (!isAbsence(error)) throw error;
  }
}

/** Reads several resources of one type in one call, in the order of their IDs. */
async function listOnMachine(
  state: ResourceSource,
  kind: readonly [string, string],
  ids: readonly string[],
  deadline: Deadline,
): Promise<(Resource | undefined)[]> {
  const found = await listAllOnMachine(state, kind, deadline);
  return ids.map((id) => found.find(({ metadata }) => metadata?.id === id));
}

/** Reads the resources of a type; none if the machine does not have the type. */
export async function listAllOnMachine(
  state: ResourceSource,
  [namespace, type]: readonly [string, string],
  deadline: Deadline,
): Promise<Resource[]> {
  const found: Resource[] = [];
  try {
    for await (const { resource } of state.list({ namespace, type }, deadline)) {
      if (resource !== undefined && found.push(resource) >= MAX_LISTED) break;
    }
  } catch (error) {
    if (!isAbsence(error)) throw error;
  }
  return found;
}

function isAbsence(error: unknown): boolean {
  // Talos answers "permission denied" for a resource type that it does not have.
  const isUnknownType = codeOf(error) === "permissionDenied" &&
    // deno-lint-ignore batuta/no-message-matching -- Talos writes this text
    /is not supported/.test(String(error));
  return codeOf(error) === "notFound" || isUnknownType;
}

/** Decodes the spec of a resource. A missing resource has an empty spec. */
export function specOf<S extends DescMessage>(
  schema: S,
  resource: Resource | undefined,
): MessageShape<S> {
  return fromBinary(schema, resource?.spec?.protoSpec ?? new Uint8Array());
}

function msOf(time: Timestamp | undefined): number {
  return time === undefined ? 0 : timestampMs(time);
}

function valueAt(value: unknown, ...path: readonly string[]): unknown {
  return path.reduce((inner, key) => (inner as Record<string, unknown> | null)?.[key], value);
}

function textOf(value: unknown): string {
  return typeof value === "string" ? value : "";
}
