// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses the server's addresses from a machine's kernel command line. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { type HostPort, readHostPort } from "../../lib/lang/host_port.ts";

/** The SideroLink API endpoint and the options for joining it. */
export interface JoinEndpoint extends HostPort {
  readonly tls: boolean;
  /** Empty when there is none. */
  readonly joinToken: string;
  readonly overGrpc: boolean;
}

/** The server's addresses from the kernel command line. */
export interface ServerAddresses {
  readonly join?: JoinEndpoint;
  readonly eventSink?: HostPort;
  readonly kernelLog?: HostPort;
}

/**
 * Parses `siderolink.api`, `talos.events.sink` and `talos.logging.kernel`, and ignores all other
 * arguments. If an argument is repeated, the last value wins.
 *
 * @throws CodedError `invalidArgument` when one of the three is malformed.
 */
export function parseKernelArgs(text: string): ServerAddresses {
  const values = new Map(
    text.split(/\s+/).filter((word) => word.includes("=")).map((word) => {
      const equals = word.indexOf("=");
      return [word.slice(0, equals), word.slice(equals + 1)] as const;
    }),
  );
  const api = values.get("siderolink.api");
  const events = values.get("talos.events.sink");
  const log = values.get("talos.logging.kernel");
  return {
    ...(api === undefined ? {} : { join: parseJoinUrl(api) }),
    ...(events === undefined ? {} : { eventSink: readHostPort(events, '"talos.events.sink"') }),
    ...(log === undefined ? {} : { kernelLog: parseLogUrl(log) }),
  };
}

/** Reads the URL of a join endpoint; without a scheme it is `grpc`. */
export function parseJoinUrl(text: string): JoinEndpoint {
  const full = text.includes("://") ? text : `grpc://${text}`;
  const scheme = full.slice(0, full.indexOf("://"));
  const bad = (what: string): CodedError =>
    new CodedError("invalidArgument", `Cannot read "siderolink.api": ${what}`);
  if (scheme !== "grpc" && scheme !== "https") {
    throw bad(`scheme must be "grpc" or "https": got "${scheme}"`);
  }
  // `URL` parses hosts fully only for standard schemes, so the scheme is replaced with https.
  const url = URL.parse(`https${full.slice(scheme.length)}`);
  if (url === null || url.hostname === "") throw bad("it must name a host");
  const port = url.port === "" ? 443 : Number(url.port);
  const tunnel = url.searchParams.get("grpc_tunnel") ?? "";
  return {
    host: unbracket(url.hostname),
    port,
    tls: scheme === "https",
    joinToken: url.searchParams.get("jointoken") ?? "",
    overGrpc: ["true", "y", "1"].includes(tunnel.toLowerCase()),
  };
}

/** Parses the URL of a kernel log receiver. Only TCP is supported. */
export function parseLogUrl(text: string): HostPort {
  const match = /^tcp:\/\/([^/]+)\/?$/.exec(text);
  if (match === null) {
    throw new CodedError(
      "invalidArgument",
      `Cannot read "talos.logging.kernel": it must be "tcp://<host>:<port>": got "${text}"`,
    );
  }
  return readHostPort(match[1] ?? "", '"talos.logging.kernel"');
}

function unbracket(host: string): string {
  return host.startsWith("[") ? host.slice(1, -1) : host;
}

/** The kernel's limit on amd64 and arm64, without the final zero byte. */
const MAX_BYTES = 2_047;

/** What the bootloader, the platform and Talos's defaults take in Talos 1.11. */
const TALOS_BYTES = 231;

/** Bootloaders drop the first argument that does not fit, and all later ones, without an error. */
export function withinKernelLimit(args: string): string {
  const room = MAX_BYTES - TALOS_BYTES;
  return args.length <= room ? args : args.slice(0, Math.max(args.lastIndexOf(" ", room), 0));
}
