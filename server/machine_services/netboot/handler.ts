// SPDX-License-Identifier: AGPL-3.0-or-later

/** Answers the HTTP requests of a network boot. It trusts networks, not machines. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import type { Logger } from "../../../lib/base/log.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import type { Handler, Reply } from "../../../adapters/registry/http.ts";
import { ANNOTATION_READMIT_FROM_DISK } from "../../../resources/labels.ts";
import { DetachedMachine, Link } from "../../../resources/link/link.ts";
import { MachineReadmission } from "../../../resources/link/admission.ts";
import { SCRIPT_PATH } from "../../config/netboot_section.ts";
import {
  hasReadmission,
  isBeingInstalled,
  isInstalled,
  isReadmittedFrom,
} from "../../join/registered_machine.ts";
import { machineIdOf } from "../../join/identity.ts";
import { isRevoked } from "../../join/revocations.ts";
import type { FindBootFile } from "./boot_files.ts";
import {
  bootScript,
  entryScript,
  exitScript,
  MACHINE_PATH,
  retryScript,
  SITE_PATH,
} from "./script.ts";
import type { IssueBootToken } from "./tokens.ts";

export interface NetbootOptions {
  readonly state: StateCore;
  /** The URL at which machines reach this handler, without a path. */
  readonly origin: string;
  readonly version: string;
  readonly findFile: FindBootFile;
  readonly issueToken: IssueBootToken;
  readonly joinArgs: (joinToken: string, useGrpcTunnel: boolean) => readonly string[];
  /** Added to the arguments of the image. */
  readonly extraArgs: readonly string[];
  /** The partial configuration with the site settings and the join CA; empty without both. */
  readonly siteConfig: string;
  readonly nowMs: () => number;
  readonly log: Logger;
}

const HALT_IF_INSTALLED = "talos.halt_if_installed";

const FILE_PATH = /^\/files\/v[^/]+\/(amd64|arm64)\/(kernel|initramfs)$/;

/** Each problem is logged once in this time, because callers are not authenticated. */
const QUIET_MS = 60_000;

function text(status: number, body: string): Reply {
  const headers = { "content-type": "text/plain", "cache-control": "no-store" };
  return { status, headers, body: new TextEncoder().encode(body) };
}

/** Creates the handler. */
export function netbootHandler(options: NetbootOptions): Handler {
  const loggedMs = new Map<string | undefined, number>();
  return async (method, target, address) => {
    const url = URL.parse(`http://netboot${target}`);
    if (method !== "GET" && method !== "HEAD") return text(405, "Method Not Allowed\n");
    try {
      return (url && await route(options, url, address)) ?? text(404, "Not Found\n");
    } catch (error) {
      const code = codeOf(error);
      if (performance.now() - (loggedMs.get(code) ?? -Infinity) >= QUIET_MS) {
        loggedMs.set(code, performance.now());
        options.log.warn("network boot failed", { error });
      }
      // The causes of an error may name internal addresses.
      const isShown = code !== undefined && error instanceof Error;
      const message = isShown ? error.message : "Cannot boot: see the log of the server";
      if (url?.pathname !== MACHINE_PATH) return text(503, `${message}\n`);
      // iPXE does not show the body of a failed request.
      const isFinal = code === "permissionDenied";
      return text(200, isFinal ? exitScript(message) : retryScript(options.origin, message));
    }
  };
}

async function route(
  options: NetbootOptions,
  url: URL,
  address: string,
): Promise<Reply | undefined> {
  if (url.pathname === SCRIPT_PATH) return text(200, entryScript(options.origin));
  if (url.pathname === SITE_PATH) return text(200, options.siteConfig);
  if (url.pathname === MACHINE_PATH) {
    return text(200, await scriptOf(options, url.searchParams, address));
  }
  const [, architecture, kind] = FILE_PATH.exec(url.pathname) ?? [];
  if (architecture === undefined) return undefined;
  const path = await options.findFile(kind === "kernel" ? kind : "initramfs", architecture);
  const { size } = await Deno.stat(path);
  const headers = { "content-type": "application/octet-stream" };
  return { status: 200, headers, body: { file: await Deno.open(path), size } };
}

async function scriptOf(
  options: NetbootOptions,
  query: URLSearchParams,
  address: string,
): Promise<string> {
  const { state, origin, version } = options;
  const uuid = parseMachineId(query.get("uuid")?.trim() ?? "");
  if (uuid === undefined) return exitScript("The firmware of this machine reports no UUID");
  const machineId = machineIdOf(state, uuid);
  if (isRevoked(state, machineId)) return exitScript(`Machine ${machineId} is revoked`);
  const link = peekResource(state, Link, machineId);
  const isReadmitted = hasReadmission(state, machineId, options.nowMs());
  if (isReadmitted) {
    const { annotations = {} } = peekResource(state, MachineReadmission, machineId)?.metadata ?? {};
    if (ANNOTATION_READMIT_FROM_DISK in annotations) {
      return exitScript("The machine is readmitted, booting from disk");
    }
    // With a join token, any caller could take the machine's place in its cluster.
    if (!isReadmittedFrom(state, machineId, address)) {
      return exitScript(`Machine ${machineId} is readmitted, but not from ${address}`);
    }
  } else if (link !== undefined && isInstalled(state, machineId, link.metadata.annotations)) {
    return exitScript("Talos is installed, booting from disk");
  } else if (link === undefined && peekResource(state, DetachedMachine, machineId) !== undefined) {
    return exitScript("The cluster of this machine was detached, booting from disk");
  }
  // A kernel from the network would run the configuration and the data on an unknown disk.
  const halts = (link === undefined || isReadmitted) && !isBeingInstalled(state, machineId) &&
    !options.extraArgs.some((arg) => arg.startsWith(`${HALT_IF_INSTALLED}=`));
  // iPXE for BIOS reports i386 on a 64-bit processor.
  const architecture = query.get("arch") === "arm64" ? "arm64" : "amd64";
  const cmdline = await Deno.readTextFile(await options.findFile("cmdline", architecture));
  const token = await options.issueToken(machineId);
  const files = `${origin}/files/v${version}/${architecture}`;
  return bootScript(
    { kernel: `${files}/kernel`, initramfs: `${files}/initramfs`, cmdline },
    [
      ...options.joinArgs(token, /[?&]grpc_tunnel=true/.test(cmdline)),
      ...halts ? [`${HALT_IF_INSTALLED}=1`] : [],
      // The command line is too short for a CA bundle.
      ...options.siteConfig === "" ? [] : [`talos.config=${origin}${SITE_PATH}`],
    ],
    options.extraArgs,
  );
}
