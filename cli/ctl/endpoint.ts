// SPDX-License-Identifier: AGPL-3.0-or-later

/** Chooses the server that `batuta ctl` calls. @module */

import { formatHostPort } from "../../lib/lang/host_port.ts";
import { usageError } from "../usage.ts";
import { getContext, readContexts } from "./login/contexts.ts";
import { findKeyVariable } from "./login/credentials.ts";

/** The default address of a server on the same host. */
export const DEFAULT_ENDPOINT = "http://127.0.0.1:8080";

/** A parsed server URL. */
export interface Endpoint {
  readonly hostname: string;
  readonly port: number;
  readonly secure: boolean;
}

/** Parses `http`, `grpc` (both without TLS) or `https` URLs with an optional port. */
export function parseEndpoint(text: string): Endpoint {
  const parts =
    /^(http|grpc|https):\/\/(?:\[([0-9a-fA-F:.]+)\]|([^\s:/?#@[\]]+))(?::(\d{1,5}))?\/?$/
      .exec(text.trim());
  const secure = parts?.[1] === "https";
  const hostname = parts?.[2] ?? parts?.[3];
  const port = Number(parts?.[4] ?? (secure ? 443 : 80));
  if (hostname === undefined || port < 1 || port > 65535) {
    throw usageError(
      `--endpoint must be http://host:port, grpc://host:port or https://host:port: ` +
        `got "${text}"`,
    );
  }
  return { hostname, port, secure };
}

/** The options that name a server. */
export interface ServerOptions {
  readonly endpoint?: string | undefined;
  readonly context?: string | undefined;
}

/** A server, and what selected it if no option did. */
export interface Selection {
  /** The URL in the normalized form that is the key of its context. */
  readonly server: string;
  readonly variable?: string;
  readonly isCurrentContext?: boolean;
}

/** Read once: a command that connects again must not follow a switch in another terminal. */
let currentServer: string | undefined;

function normalize(url: string): string {
  const { hostname, port, secure } = parseEndpoint(url);
  return `${secure ? "https" : "http"}://${formatHostPort({ host: hostname.toLowerCase(), port })}`;
}

/** The server of a URL as people copy it: without a scheme, or with the sign-in page's path. */
export function serverOfUrl(url: string): string {
  return normalize((url.includes("://") ? url : `https://${url.trim()}`).replace(/\/auth\/?$/, ""));
}

/** A URL and a context that disagree are refused, because either could be the wrong server. */
function findNamed({ endpoint, context }: ServerOptions, sources: string): string | undefined {
  const byUrl = endpoint === undefined ? undefined : normalize(endpoint);
  const byName = context === undefined ? undefined : getContext(context).server;
  if (byUrl === undefined || byName === undefined || byUrl === byName) return byUrl ?? byName;
  throw usageError(`${sources} name different servers, ${byUrl} and ${byName}; keep one of them`);
}

/**
 * Selects the server. `OMNI_ENDPOINT` belongs to a service account key; without a key it may be left
 * from `omnictl`, so the current context wins over it.
 */
export function selectServer(options: ServerOptions): Selection {
  const named = findNamed(options, "--endpoint and --context");
  if (named !== undefined) return { server: named };
  const [endpoint, context, omni] = ["BATUTA_ENDPOINT", "BATUTA_CONTEXT", "OMNI_ENDPOINT"]
    .map((name) => Deno.env.get(name)?.trim() || undefined);
  const server = findNamed({ endpoint, context }, "BATUTA_ENDPOINT and BATUTA_CONTEXT");
  if (server) return { server, variable: endpoint ? "BATUTA_ENDPOINT" : "BATUTA_CONTEXT" };
  const current = omni && findKeyVariable() ? undefined : currentServer ??= readContexts().current;
  if (current !== undefined) return { server: normalize(current), isCurrentContext: true };
  return omni
    ? { server: normalize(omni), variable: "OMNI_ENDPOINT" }
    : { server: DEFAULT_ENDPOINT };
}

/** The URL of the selected server; see {@linkcode selectServer}. */
export function serverOf(options: ServerOptions): string {
  return selectServer(options).server;
}
