// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the registry credentials that `docker login` and `crane auth login` store. @module */

import { join } from "node:path";
import { CodedError } from "../../lib/base/errors.ts";
import { Secret } from "../../lib/base/redact.ts";
import { readTextFile } from "../../lib/base/text_file.ts";

/** The values of `auth` by host. Credential helpers are not run. */
export function readDockerCredentials(): Map<string, Secret> {
  const directory = Deno.env.get("DOCKER_CONFIG") ?? join(Deno.env.get("HOME") ?? "", ".docker");
  const path = join(directory, "config.json");
  let auths: Record<string, { readonly auth?: unknown } | null>;
  try {
    auths = JSON.parse(readTextFile(path)).auths ?? {};
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return new Map();
    // The parser's message would quote the file, which contains passwords.
    const reason = error instanceof SyntaxError ? "it is not JSON" : String(error);
    throw new CodedError("invalidArgument", `Cannot read the credentials in "${path}": ${reason}`);
  }
  return new Map(
    Object.entries(auths).flatMap(([server, entry]) => {
      const host = server.toLowerCase().replace(
        /^https?:\/\/(?:index\.(?=docker\.io))?|\/.*$/g,
        "",
      );
      return typeof entry?.auth === "string" ? [[host, new Secret(entry.auth)] as const] : [];
    }),
  );
}
