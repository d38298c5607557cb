// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Forwards one Talos call to one machine, and keeps secrets out of the replies.
 *
 * Only messages that can contain secrets by design are decoded: logs, three resource types, and
 * requests that name a type or a file. In all other replies, known tokens are overwritten in place.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { DescMessage, MessageShape } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { SHORTEST_KNOWN } from "../../../link/logs/log_secrets.ts";
import {
  GetRequestSchema,
  ListRequestSchema,
  WatchRequestSchema,
} from "../../../proto/gen/cosi/resource_pb.ts";
import { HealthCheckRequestSchema } from "../../../proto/gen/talos/cluster_pb.ts";
import {
  CopyRequestSchema,
  LogKind,
  LogsRequestSchema,
  ReadRequestSchema,
} from "../../../proto/gen/talos/machine_pb.ts";
import type { CallOptions, Channel } from "../../../lib/rpc/client.ts";
import { decodeRequest, encodeMessage, mapStream } from "../../../lib/rpc/grpc/service.ts";
import { redactLog, redactRecord } from "./log_lines.ts";
import { NO_FILES } from "./methods.ts";
import { cleanResources, refuseSecretType, repeatsPatches } from "./resource_secrets.ts";

/** An authorized call to one machine. */
export interface MachineCall {
  readonly channel: Channel;
  readonly path: string;
  readonly request: Uint8Array;
  readonly options: CallOptions & { readonly metadata: Readonly<Record<string, string>> };
  /** The tokens that this machine may know, at this moment. */
  readonly known: () => readonly string[];
  /** Throws unless the caller has the role for this machine. */
  requireRole(role: "Operator" | "Admin"): void;
}

/** `talosctl reboot` reads this file to detect that the machine has rebooted. */
const BOOT_ID = "/proc/sys/kernel/random/boot_id";

/** `talosctl cgroups` copies these two directories: resource usage and block device names. */
const CGROUP_DIRECTORIES = ["/sys/fs/cgroup", "/sys/dev/block"];

/** Talos 1.15 then redacts a sensitive resource or refuses it, whatever the role. */
const REDACTION = { "x-talos-dev-redact": "enforce" };

/** Makes the call and yields its redacted replies. */
export function repliesOf(call: MachineCall): AsyncIterable<Uint8Array> {
  // Redaction would corrupt a snapshot. Kubernetes encrypts the Secrets in it.
  if (call.path === "/machine.MachineService/EtcdSnapshot") return exchange(call);
  return mapStream(cleanedReplies(call), (reply) => overwriteTokens(reply, call.known()));
}

function cleanedReplies(call: MachineCall): AsyncIterable<Uint8Array> {
  switch (call.path) {
    case "/cosi.resource.State/Get":
      return readResources(call, GetRequestSchema);
    case "/cosi.resource.State/List":
      return readResources(call, ListRequestSchema);
    case "/cosi.resource.State/Watch":
      return readResources(call, WatchRequestSchema);
    case "/machine.MachineService/Read":
      return readFile(call);
    case "/machine.MachineService/Copy":
      return copyDirectory(call);
    case "/cluster.ClusterService/HealthCheck":
      return checkHealth(call);
    case "/machine.MachineService/Logs":
      return redactLog(readLog(call), call.known);
    case "/machine.MachineService/Dmesg":
      return mapStream(exchange(call), (record) => redactRecord(record, call.known()));
    default:
      return exchange(call);
  }
}

async function* exchange(
  { channel, path, request, options }: MachineCall,
): AsyncGenerator<Uint8Array> {
  const stream = channel.rawStream(path, options);
  try {
    await stream.send(request);
    stream.end();
    yield* stream.messages;
  } finally {
    stream.cancel();
  }
}

/** Re-encodes the validated request, so that the machine cannot interpret it differently. */
function exchangeValidated<S extends DescMessage>(
  call: MachineCall,
  schema: S,
  request: MessageShape<S>,
): AsyncIterable<Uint8Array> {
  return exchange({ ...call, request: encodeMessage(schema, request) });
}

async function* readResources(
  call: MachineCall,
  schema: typeof GetRequestSchema | typeof ListRequestSchema | typeof WatchRequestSchema,
): AsyncGenerator<Uint8Array> {
  const request = decodeRequest(schema, call.request);
  if (repeatsPatches(request.type)) call.requireRole("Operator");
  await refuseSecretType(request.type, call.channel, call.options);
  for await (const reply of exchangeValidated(withMetadata(call, REDACTION), schema, request)) {
    yield cleanResources(reply, request.type, schema === WatchRequestSchema);
  }
}

/** The serial console of a virtual machine can show anything, so Talos keeps it for administrators. */
function readLog(call: MachineCall): AsyncIterable<Uint8Array> {
  const request = decodeRequest(LogsRequestSchema, call.request);
  if (request.kind !== LogKind.VM) return exchangeValidated(call, LogsRequestSchema, request);
  call.requireRole("Admin");
  const asAdmin = withMetadata(call, { "talos-role": "os:admin" });
  return exchangeValidated(asAdmin, LogsRequestSchema, request);
}

function withMetadata(call: MachineCall, more: Readonly<Record<string, string>>): MachineCall {
  return { ...call, options: { ...call.options, metadata: { ...call.options.metadata, ...more } } };
}

function readFile(call: MachineCall): AsyncIterable<Uint8Array> {
  const request = decodeRequest(ReadRequestSchema, call.request);
  if (request.path === BOOT_ID) return exchangeValidated(call, ReadRequestSchema, request);
  throw new CodedError(
    "permissionDenied",
    `Cannot read "${request.path}" through the server: ${NO_FILES}`,
  );
}

function copyDirectory(call: MachineCall): AsyncIterable<Uint8Array> {
  const request = decodeRequest(CopyRequestSchema, call.request);
  if (CGROUP_DIRECTORIES.includes(request.rootPath)) {
    return exchangeValidated(call, CopyRequestSchema, request);
  }
  throw new CodedError(
    "permissionDenied",
    `Cannot copy "${request.rootPath}" through the server: ${NO_FILES}`,
  );
}

/** The check runs as `os:admin`, so the caller must not choose where the machine uses its kubeconfig. */
function checkHealth(call: MachineCall): AsyncIterable<Uint8Array> {
  const request = decodeRequest(HealthCheckRequestSchema, call.request);
  if (!request.clusterInfo?.forceEndpoint) {
    return exchangeValidated(call, HealthCheckRequestSchema, request);
  }
  throw new CodedError(
    "permissionDenied",
    'Cannot check another Kubernetes endpoint through the server: run "talosctl health" without --k8s-endpoint',
  );
}

/** Overwrites tokens with asterisks of the same length, which keeps any protobuf message valid. */
function overwriteTokens(message: Uint8Array, tokens: readonly string[]): Uint8Array {
  const bytes = Buffer.from(message.buffer, message.byteOffset, message.length);
  for (const token of tokens) {
    if (token.length < SHORTEST_KNOWN) continue;
    for (let at = bytes.indexOf(token); at >= 0; at = bytes.indexOf(token, at + 1)) {
      bytes.fill("*", at, at + Buffer.byteLength(token));
    }
  }
  return message;
}
