// SPDX-License-Identifier: AGPL-3.0-or-later

/** Chooses the server that `batuta ctl` calls. @module */

import { formatHostPort } from "../../lang/host_port.ts";
import { usageError } from "../usage.ts";
import { findKeyVariable, readLogins } from "./login/credentials.ts";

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

/**
 * The default server. `OMNI_ENDPOINT` belongs to a service account key; without a key it may be left
 * from `omnictl`, so the last login wins over it.
 */
function findDefaultServer(): string | undefined {
  const variable = (name: string) => Deno.env.get(name)?.trim() || undefined;
  const omni = variable("OMNI_ENDPOINT");
  return variable("BATUTA_ENDPOINT") ?? (findKeyVariable() && omni) ?? readLogins().current ?? omni;
}

/** The URL of the selected server, in the normalized form that is the key of its saved login. */
export function serverOf({ endpoint }: { readonly endpoint?: string | undefined }): string {
  const { hostname, port, secure } = parseEndpoint(
    endpoint ?? findDefaultServer() ?? DEFAULT_ENDPOINT,
  );
  return `${secure ? "https" : "http"}://${formatHostPort({ host: hostname.toLowerCase(), port })}`;
}
