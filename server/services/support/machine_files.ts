// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Collects a machine's files for the support bundle: its stored kernel log and live data from the
 * Talos API.
 *
 * @module
 */

import { type DescMessage, type MessageShape, toJsonString } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { localId } from "../../../controllers/machines/inventory/inventory.ts";
import { addressOf } from "../../../controllers/machines/inventory/machine.ts";
import type { MachineStore } from "../../../link/logs/machine_store.ts";
import { ContainerDriver } from "../../../proto/gen/talos/common_pb.ts";
import {
  ContainersResponseSchema,
  MountsResponseSchema,
  ServiceListResponseSchema,
} from "../../../proto/gen/talos/machine_pb.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { TalosService } from "../../../resources/talos_cache/runtime.ts";
import type { TalosSession, TalosSessions } from "../../../talos/session.ts";
import { clusterCredentials } from "../../join/registered_machine.ts";
import type { BundleFile } from "./bundle_file.ts";

/** The data sources for a machine's files. */
export interface MachineSources {
  readonly state: StateCore;
  readonly sessions: Pick<TalosSessions, "open">;
  readonly logs: Pick<MachineStore, "readLog">;
}

/** Only the end of each log is kept, up to these limits. */
const TAIL_LINES = 5_000;
const TAIL_LENGTH = 1 << 20;

/**
 * The files of one machine. A disconnected machine yields its stored kernel log and an error entry.
 */
export function machineFiles(
  { state, sessions, logs }: MachineSources,
  machine: string,
): BundleFile[] {
  const piece = (name: string, read: BundleFile["read"]): BundleFile => ({
    machine,
    path: ["machines", machine, name],
    read,
  });
  // Read the Link at each call: a target from an earlier boot would replace the controllers'
  // session.
  const api = (): TalosSession["machine"] => {
    const link = peekResource(state, Link, machine)?.spec;
    if (link?.connected !== true) {
      throw new CodedError(
        "unavailable",
        "The machine is not connected, so its data is missing from the support bundle",
      );
    }
    const credentials = clusterCredentials(state, machine);
    return sessions.open({
      machineId: machine,
      address: addressOf(link.nodeSubnet),
      boot: link.nodePublicKey,
      ...(credentials && { credentials }),
    }).machine;
  };
  const always = [
    piece(
      "kernel.log",
      (signal) => tailOf(logs.readLog(machine, { tailLines: TAIL_LINES, follow: false, signal })),
    ),
    piece(
      "services.json",
      (signal) => jsonOf(ServiceListResponseSchema, api().serviceList({}, { signal })),
    ),
  ];
  if (peekResource(state, Link, machine)?.spec.connected !== true) return always;
  const services = listResources(state, TalosService, { [LABEL_CACHED_MACHINE]: machine });
  const pods = { namespace: "k8s.io", driver: ContainerDriver.CRI };
  return [
    ...always,
    piece("dmesg.log", (signal) => tailOf(api().dmesg({}, { signal }))),
    piece("mounts.json", (signal) => jsonOf(MountsResponseSchema, api().mounts({}, { signal }))),
    piece(
      "containers.json",
      (signal) => jsonOf(ContainersResponseSchema, api().containers(pods, { signal })),
    ),
    ...services.map(({ metadata }) => localId(metadata.id)).map((id) =>
      piece(
        `service-${id}.log`,
        (signal) =>
          tailOf(api().logs({ namespace: "system", id, tailLines: TAIL_LINES }, { signal })),
      )
    ),
  ];
}

async function jsonOf<S extends DescMessage>(
  schema: S,
  reply: Promise<MessageShape<S>>,
): Promise<string> {
  return `${toJsonString(schema, await reply, { prettySpaces: 2 })}\n`;
}

/**
 * Returns the end of a log in whole lines, because redaction would miss a secret without its key
 * name.
 */
async function tailOf(
  parts: AsyncIterable<{ readonly bytes: Uint8Array } | { readonly text: string }>,
): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  for await (const part of parts) {
    text += "text" in part ? `${part.text}\n` : decoder.decode(part.bytes, { stream: true });
    if (text.length > 2 * TAIL_LENGTH) text = text.slice(-TAIL_LENGTH - 1);
  }
  return text.length > TAIL_LENGTH ? text.slice(-TAIL_LENGTH).replace(/^[^\n]*\n?/, "") : text;
}
