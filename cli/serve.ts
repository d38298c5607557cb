// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta serve`: runs the server. @module */

import { dirname, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { Command } from "commander";
import { missingEnvironment, SERVER_ENVIRONMENT } from "../lib/base/environment.ts";
import { CodedError } from "../lib/base/errors.ts";
import type { Config } from "../server/config/parse_config.ts";
import type { ServerPermissions } from "../server/config/permissions.ts";
import { readConfigDocument } from "./config_file.ts";
import { startHeapTrimming } from "./heap_trim.ts";
import { isPacked } from "./packed.ts";
import { keepPermissions } from "./permissions.ts";
import { restartWith } from "./restart.ts";
import { chooseConfig } from "./serve_default.ts";

interface ServeOptions {
  readonly config?: string;
  readonly checkConfig?: true;
  readonly printPermissions?: true;
  readonly afterRestore?: true;
  readonly uiDir?: string;
}

/**
 * The command `serve`, which runs until SIGTERM or SIGINT. It exits with code 2 for an invalid
 * configuration and code 1 for a failure.
 */
export function serveCommand(): Command {
  return new Command("serve")
    .description("run the server")
    .option(
      "--config <file>",
      'server configuration file; by default, the one that "batuta init" wrote',
    )
    .option(
      "--check-config",
      "validate the configuration file, warn about problems on this host, and exit",
    )
    .option(
      "--print-permissions",
      "print the files, variables, programs and hosts that the server may use, and exit",
    )
    .option(
      "--after-restore",
      "use after restoring the server's database with other tools: pause the clusters and compare them with the restored state",
    )
    .option("--ui-dir <folder>", "serve the web interface from this folder, for development")
    .action(async (options: ServeOptions) => {
      Deno.exitCode = await serve(options);
      // Exit explicitly, so that leftover timers or sockets cannot keep a stopped server alive.
      if (runsServer(options)) Deno.exit();
    });
}

async function serve(options: ServeOptions): Promise<number> {
  const { uiDir } = options;
  if (runsServer(options)) restartWith(SERVER_ENVIRONMENT);
  const path = options.config ?? await chooseConfig(runsServer(options));
  if (path === undefined) return 0;
  const { config, document } = await readConfigDocument(path);
  if (uiDir !== undefined && !config.ui.enabled) {
    throw new CodedError(
      "invalidArgument",
      `Cannot use --ui-dir: "${path}" has ui.enabled: false, which disables the web interface`,
    );
  }
  const permissions = await permissionsOnThisHost(config);
  if (!runsServer(options)) {
    keepPermissions(["env", "net", "read", "sys", "write"]);
    if (options.printPermissions) console.log(formatPermissions(permissions));
    return options.checkConfig ? await printCheck(config, path) : 0;
  }
  startHeapTrimming();
  const ui = config.ui.enabled
    ? (await import("../server/ui/builder.ts")).openUiSource(uiDir)
    : undefined;
  const log = (await import("../lib/base/log.ts")).createLogger({ level: config.log.level });
  const missing = missingEnvironment();
  if (missing !== "") {
    log.warn("recommended runtime settings are missing; expect higher latency and memory use", {
      reason: `the server was started without ${missing}`,
    });
  }
  const { runServerThread } = await import("./serve_thread.ts");
  return await runServerThread({
    document,
    configPath: resolve(path),
    isRestored: options.afterRestore,
    permissions,
    ui,
    log,
    // Only a web interface that is not inside the executable is read, or cached, later.
    onThreadStarted: () => keepPermissions(isPacked() ? uiDir ? ["read"] : [] : ["read", "write"]),
  });
}

function runsServer({ checkConfig, printPermissions }: ServeOptions): boolean {
  return !checkConfig && !printPermissions;
}

async function permissionsOnThisHost(config: Config): Promise<ServerPermissions> {
  const { serverPermissionsOf } = await import("../server/config/permissions.ts");
  const { realPathOf } = await import("../lib/cosi/store/real_path.ts");
  const sources = fileURLToPath(new URL("..", import.meta.url));
  return serverPermissionsOf(config, {
    credentialsDirectory: Deno.env.get("CREDENTIALS_DIRECTORY"),
    programFiles: isPacked() ? [] : [sources, realPathOf(sources)],
    realPathOf,
  });
}

/** Formats the permissions as YAML. */
function formatPermissions({ ffi, net, ...lists }: ServerPermissions): string {
  const format = (name: string, list: readonly string[]): string =>
    `${name}:${list.map((item) => `\n  - ${JSON.stringify(item)}`).join("") || " []"}`;
  return [
    ...Object.entries(lists).map(([name, list]) => format(name, list)),
    net === true ? "net: true # set permissions.allowedHosts to limit it" : format("net", net),
    ffi ? "ffi: true # until the server has started" : "ffi: false",
  ].join("\n");
}

/** Prints the warnings about a valid configuration. They do not change the exit code. */
async function printCheck(config: Config, path: string): Promise<number> {
  const { checkHost } = await import("../server/config/check_host.ts");
  const warnings = [...config.notices, ...checkHost(config, dirname(path), Date.now())];
  for (const warning of warnings) console.error(`warning: ${warning}`);
  const { length } = warnings;
  const rest = length === 0 ? "" : `, with ${length} ${length === 1 ? "warning" : "warnings"}`;
  console.log(`The configuration "${path}" is valid${rest}`);
  return 0;
}
