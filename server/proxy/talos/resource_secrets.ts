// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Refuses or redacts Talos resources that contain secrets when users read them through the proxy.
 *
 * @module
 */

import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { REDACTED, redactParameters } from "../../../lib/base/redact.ts";
import { parseYaml } from "../../../lib/lang/yaml/parse.ts";
import { toValue } from "../../../lib/lang/yaml/value.ts";
import { writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import { ResourceDefinitionSpec_Sensitivity as Sensitivity } from "../../../proto/gen/cosi/meta_pb.ts";
import {
  GetResponseSchema,
  type Resource,
  State,
  WatchResponseSchema,
} from "../../../proto/gen/cosi/resource_pb.ts";
import { MachineService } from "../../../proto/gen/talos/machine_pb.ts";
import { LayerSchema } from "../../../proto/gen/talos/resource/extensions_pb.ts";
import { LinkStatusSpecSchema } from "../../../proto/gen/talos/resource/network_pb.ts";
import { KernelCmdlineSpecSchema } from "../../../proto/gen/talos/resource/runtime_pb.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { ResourceDefinition } from "../../../resources/system/meta.ts";
import { type CallOptions, type Channel, createClient } from "../../../lib/rpc/client.ts";
import { decodeMessage, encodeMessage } from "../../../lib/rpc/grpc/service.ts";

/** Types that Talos up to 1.14 shows to readers although they contain secrets, and the kind of secret. */
const WITHHELD: ReadonlyMap<string, string> = new Map([
  ["metakeys.runtime.talos.dev", "the node token"],
  ["uniquemachinetokens.runtime.talos.dev", "the node token"],
  ["manifests.kubernetes.talos.dev", "the bootstrap token of the cluster"],
  ["extramanifestsconfigs.kubernetes.talos.dev", "manifests and the headers that fetch them"],
  ["environments.runtime.talos.dev", "passwords of proxies"],
  ["platformconfigs.net.talos.dev", "keys of network links"],
]);

/** Whether a type contains free text from config patches, which Readers may not see. */
export function repeatsPatches(type: string): boolean {
  return OF_PATCHES.has(type.toLowerCase().split(".")[0] ?? "");
}

const OF_PATCHES: ReadonlySet<string> = new Set([
  "admissioncontrolconfigs",
  "baseruntimespecconfigs",
  "bgpinstanceconfigs",
  "bootstrapmanifestsconfigs",
  "containerinstancespecs",
  "containerspecs",
  "controllermanagerconfigs",
  "etcdconfigs",
  "etcdservicespecs",
  "etcdspecs",
  "inlinedatavolumestatuses",
  "probespecs",
  "schedulerconfigs",
  "staticpods",
  "virtualmachinedomainspecs",
]);

/** Commonly used types, which are forwarded with their {@linkcode SECRET_FIELDS} redacted. */
const CLEANED = new Map<string, DescMessage>([
  ["kernelcmdlines.runtime.talos.dev", KernelCmdlineSpecSchema],
  ["extensionstatuses.runtime.talos.dev", LayerSchema],
  ["linkstatuses.net.talos.dev", LinkStatusSpecSchema],
]);

/** Field names in both the protobuf and the YAML spec. `extraInfo` has the kernel arguments. */
const SECRET_FIELDS: ReadonlySet<string> = new Set(["privateKey", "presharedKey", "extraInfo"]);

/**
 * Refuses a resource type that contains secrets. The machine reports which types are sensitive, but
 * the proxy enforces this: in maintenance mode or without RBAC, Talos shows everything.
 *
 * Talos 1.15 marks most types that repeat patches as sensitive. They pass if the machine redacts.
 */
export async function refuseSecretType(
  type: string,
  channel: Channel,
  options: CallOptions,
): Promise<void> {
  const id = type.toLowerCase();
  if (type === ResourceDefinition.type) return;
  if (!WITHHELD.has(id)) {
    if (!await isSensitive(id, channel, options)) return;
    if (repeatsPatches(id) && await canRedact(channel, options)) return;
  }
  throw new CodedError(
    "permissionDenied",
    `Cannot read ${type} through the server: they hold ${WITHHELD.get(id) ?? "secrets"}; ` +
      '"batuta ctl get configpatches" and "batuta ctl get machinestatuses" show how a machine is set up',
  );
}

async function canRedact(channel: Channel, options: CallOptions): Promise<boolean> {
  const { messages } = await createClient(MachineService, channel).version({}, options);
  return messages[0]?.features?.resourceRedaction === true;
}

async function isSensitive(id: string, channel: Channel, options: CallOptions): Promise<boolean> {
  try {
    const { resource } = await createClient(State, channel).get({
      ...refOf(ResourceDefinition, id),
      options: {},
    }, options);
    const bytes = resource?.spec?.protoSpec;
    if (bytes === undefined || bytes.length === 0) return true;
    return decodeMessage(ResourceDefinition.schema, bytes).sensitivity !==
      Sensitivity.NON_SENSITIVE;
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
    // The same error as Talos returns, because clients use it to detect older versions.
    throw new CodedError("permissionDenied", `resource type "${id}" is not supported`);
  }
}

/** Redacts a reply of Get, List or Watch. Replies for most types are not decoded. */
export function cleanResources(reply: Uint8Array, type: string, isWatch: boolean): Uint8Array {
  const schema = CLEANED.get(type.toLowerCase());
  if (schema === undefined) return reply;
  const clean = (resource: Resource | undefined): void => {
    const spec = resource?.spec;
    if (spec === undefined) return;
    spec.protoSpec = rewrite(schema, spec.protoSpec, cleanValue);
    const text = parseYaml(spec.yamlSpec);
    const value = text.roots[0] && toValue(text.roots[0].node, text);
    if (cleanValue(value)) spec.yamlSpec = writeYaml(value as YamlValue);
  };
  // A List item has the same encoding as a Get reply.
  if (!isWatch) return rewrite(GetResponseSchema, reply, ({ resource }) => clean(resource));
  return rewrite(
    WatchResponseSchema,
    reply,
    ({ event }) => event.flatMap(({ resource, old }) => [resource, old]).forEach(clean),
  );
}

function rewrite<S extends DescMessage>(
  schema: S,
  bytes: Uint8Array,
  change: (message: MessageShape<S>) => unknown,
): Uint8Array {
  const message = decodeMessage(schema, bytes);
  change(message);
  return encodeMessage(schema, message);
}

/** Redacts a value in place, recursively, and returns whether it changed. */
function cleanValue(value: unknown): boolean {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return false;
  let isChanged = false;
  for (const [key, item] of Object.entries(value)) {
    if (typeof item === "string" && item !== "") {
      const clean = SECRET_FIELDS.has(key) ? REDACTED : redactParameters(item);
      if (clean !== item) isChanged = Reflect.set(value, key, clean);
    } else if (cleanValue(item)) isChanged = true;
  }
  return isChanged;
}
