// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta lab`: runs a server with emulated machines, to try Batuta without hardware. @module */

import { Command, InvalidArgumentError, Option } from "commander";
import { DISTRIBUTION_IDS } from "../../lib/lang/distribution.ts";
import { collect } from "../repeated_option.ts";
import { ALT_VERSIONS, DEFAULT_TALOS, TALOS_VERSIONS } from "./config.ts";
import type { LabOptions } from "./run.ts";

/**
 * The command `lab`, which runs until Ctrl-C. With `--once`, it exits with code 1 if the cluster is
 * not running before the timeout.
 */
export function labCommand(): Command {
  return new Command("lab")
    .description("run a server with emulated machines and a one-machine cluster")
    .option("--machines <count>", "number of emulated machines", wholeNumber(0), 3)
    .addOption(
      new Option(
        "--talos <version>",
        `Talos version of the machines and the cluster; by default that of the cluster in a kept state, or ${DEFAULT_TALOS}`,
      ).choices(TALOS_VERSIONS),
    )
    .addOption(
      new Option("--distribution <name>", "with alt, emulate ALT Orchestra 11.0 and 11.1")
        .choices(DISTRIBUTION_IDS).default("talos"),
    )
    .option(
      "--speed <factor>",
      "how many times faster than real machines the emulated ones run; 1 gives real timings",
      wholeNumber(1),
      50,
    )
    .option("--no-cluster", "start without the cluster of docs/examples/cluster.yaml")
    .option("--standalone", "also run a self-managed cluster of three machines, to try adopting it")
    .option("--api-bind <host:port>", "address of the API (default: 127.0.0.1:8080)", hostPort)
    .option(
      "--browser-origin <origin>",
      "let pages of this origin, such as Headlamp's, call the API (repeatable)",
      collect,
    )
    .option(
      "--state <kind>",
      "where to store the state: memory or sqlite (both deleted at exit), or a directory to keep",
      "memory",
    )
    .option(
      "--kubernetes <directory>",
      "run real Kubernetes binaries such as kube-apiserver from this directory (default: from PATH, except with --once)",
    )
    .option(
      "--no-kubernetes",
      "emulate the Kubernetes API, even if real Kubernetes binaries such as kube-apiserver are on PATH",
    )
    .option(
      "--real-nodes",
      "run a real kubelet, containerd and pod network on each machine, in namespaces; needs root",
    )
    .option(
      "--tls",
      "serve the API with TLS, which talosctl needs, but without accounts (no authentication)",
    )
    .option("--auth", "enable TLS and accounts, and print the link that creates the first Admin")
    .option(
      "--once",
      "exit when the cluster is running, or with --no-cluster when all machines have joined",
    )
    .option("--timeout <seconds>", "with --once, fail after this many seconds", wholeNumber(1), 120)
    .option(
      "--no-download",
      "do not download the zstd dictionary for config patches if there is no local copy",
    )
    .addOption(
      new Option("--log-level <level>", "minimum level of the server log on standard error")
        .choices(["debug", "info", "warn", "error"]).default("error"),
    )
    .action(async (given: LabOptions, command: Command) => {
      const options = { ...given, talos: versionOf(given, command) };
      if (options.standalone && !["memory", "sqlite"].includes(options.state)) {
        command.error(
          "error: --standalone cannot be used with a --state directory, because its machines are not saved",
        );
      }
      const { runLab } = await import("./run.ts");
      // The example cluster needs at least one machine.
      const cluster = options.cluster && options.machines > 0;
      Deno.exitCode = await runLab({ ...options, cluster });
      // Exit explicitly, so that leftover timers or sockets cannot keep a stopped lab alive.
      Deno.exit();
    });
}

/** ALT Orchestra starts with its oldest release. */
function versionOf(
  { distribution, talos, standalone }: LabOptions,
  command: Command,
): string | undefined {
  if (distribution !== "alt") return talos;
  if (standalone || talos !== undefined) {
    command.error("error: --distribution alt cannot be used with --talos or --standalone");
  }
  return Object.keys(ALT_VERSIONS)[0];
}

function hostPort(text: string): string {
  const port = /^(?:\[[0-9a-fA-F:.]+\]|[^:\s/[\]]+):(\d{1,5})$/.exec(text)?.[1];
  if (port !== undefined && Number(port) <= 65_535) return text;
  throw new InvalidArgumentError('It must be "<host>:<port>", with IPv6 addresses in brackets.');
}

function wholeNumber(minimum: number): (text: string) => number {
  return (text) => {
    if (/^\d{1,9}$/.test(text) && Number(text) >= minimum) return Number(text);
    throw new InvalidArgumentError(`It must be a whole number of at least ${minimum}.`);
  };
}
