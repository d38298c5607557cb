// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl version`: prints the versions of this client and of the server. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { VERSION } from "../../base/version.ts";
import type { ConnectOptions } from "./connect.ts";
import { serverOf } from "./endpoint.ts";
import { serverCommand } from "./options.ts";

async function runVersion(options: ConnectOptions & { readonly client?: boolean }): Promise<void> {
  console.log(`Client: ${VERSION}`);
  if (options.client) return;
  const { withState } = await import("./connect.ts");
  const { findResources } = await import("../../cosi/typed.ts");
  const { SysVersion } = await import("../../resources/system/sys_version.ts");
  const [found] = await withState(options, (state) => findResources(state, SysVersion));
  // Omni's clients read this field, so it starts with the version of the Omni API.
  const [api = "", version] = found?.spec.backendVersion.split("+batuta.") ?? [];
  console.log(
    `Server: ${version ?? "unknown"} at ${serverOf(options)} (Omni API ${api || "unknown"})`,
  );
}

/** The command `version`. */
export function versionCommand(): CommandUnknownOpts {
  return serverCommand("version", "show the versions of this client and of the server")
    .option("--client", "show only the client's version, without connecting")
    .action(runVersion);
}
