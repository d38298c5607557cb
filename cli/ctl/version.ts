// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl version`: prints the versions of this client and of the server. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { VERSION } from "../../lib/base/version.ts";
import type { ConnectOptions } from "./connect.ts";
import { serverOf } from "./endpoint.ts";
import { readingCommand } from "./options.ts";
import { isData, type OutputOptions } from "./output/formats.ts";

async function runVersion(
  options: ConnectOptions & OutputOptions & { readonly client?: boolean },
): Promise<void> {
  const { output } = options;
  const { print } = await import("./output/print.ts");
  // People get this line even if the server does not answer.
  if (!isData(output)) console.log(`Client: ${VERSION}`);
  if (options.client) return print(output, { client: VERSION }, () => "");
  const { withState } = await import("./connect.ts");
  const { findResources } = await import("../../lib/cosi/typed.ts");
  const { SysVersion } = await import("../../resources/system/server.ts");
  const [found] = await withState(options, (state) => findResources(state, SysVersion));
  // Omni's clients read this field, so it starts with the version of the Omni API.
  const [api = "", version] = found?.spec.backendVersion.split("+batuta.") ?? [];
  const endpoint = serverOf(options);
  print(
    output,
    { client: VERSION, server: version ?? "", endpoint, omniApi: api },
    () => `Server: ${version ?? "unknown"} at ${endpoint} (Omni API ${api || "unknown"})\n`,
  );
}

/** The command `version`. */
export function versionCommand(): CommandUnknownOpts {
  return readingCommand("version", "show the versions of this client and of the server")
    .option("--client", "show only the client's version, without connecting")
    .action(runVersion);
}
