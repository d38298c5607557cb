// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl fleet` and its subcommands. @module */

import { Argument, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { commandGroup, dryRunOption, listCommand, serverCommand, yesOption } from "../options.ts";
import { waitingCommand } from "../wait_options.ts";
import { outputOption } from "../output/formats.ts";

const NAME_HELP = "name of the staged upgrade";

function collect(value: string, values: string[] = []): string[] {
  return [...values, value];
}

const WAITING = { wait: undefined, until: "the staged upgrade ends or stops", timeout: "none" };

function upgradeCommand(): CommandUnknownOpts {
  return waitingCommand(
    "upgrade",
    "upgrade clusters in waves, across any number of minor versions",
    WAITING,
  )
    .option("-l, --selector <selector>", "upgrade the clusters whose labels match")
    .option("--cluster <name>", "upgrade this cluster; repeatable", collect)
    .option("--talos <version>", "target Talos version")
    .option("--kubernetes <version>", "target Kubernetes version")
    .option("--canary <cluster>", "cluster to upgrade first (default: one of the first wave)")
    .option(
      "--waves <list>",
      'label selectors or cumulative percentages, such as "env=staging,25%,50%"; "&" joins the terms of a selector; the other clusters follow last',
      collect,
    )
    .option("--soak <duration>", "time between the end of a wave and the next wave", "10m")
    .option("--concurrency <count>", "number of clusters that are upgraded at once", "1")
    .option("--max-failures <count>", "number of clusters that may fail, except the canary", "0")
    .option("--all-manifests", "apply all bootstrap manifests, and not only those of kube-proxy")
    .option("--name <name>", `${NAME_HELP} (default: "upgrade-" and a number)`)
    .addOption(dryRunOption())
    .addOption(yesOption())
    .action(async (options) => (await import("./staged_upgrades.ts")).runUpgrade(options));
}

/** The command `fleet`. */
export function fleetCommand(): CommandUnknownOpts {
  const controls = ([
    ["pause", "start no further step of a staged upgrade; running steps finish"],
    ["resume", "continue a paused or failed staged upgrade; failed clusters are tried again"],
    ["abort", "end a staged upgrade; running steps finish, and nothing is rolled back"],
  ] as const).map(([verb, description]) =>
    serverCommand(verb, description).argument("<name>", NAME_HELP)
      .action(async (name, options) =>
        (await import("./staged_upgrades.ts")).runControl(verb, name, options)
      )
  );
  return commandGroup("fleet", "upgrade many clusters in stages", [
    upgradeCommand(),
    listCommand("list the staged upgrades, newest first")
      .action(async (options) => (await import("./staged_upgrades.ts")).runList(options)),
    waitingCommand("status", "show the waves and clusters of a staged upgrade", WAITING)
      .addArgument(new Argument("[name]", `${NAME_HELP} (default: the newest)`))
      .addOption(outputOption("text"))
      .action(async (name, options) =>
        (await import("./staged_upgrades.ts")).runStatus(name, options)
      ),
    ...controls,
    serverCommand("skip", "leave a cluster out, so that its wave can finish without it")
      .argument("<name>", NAME_HELP)
      .argument("<cluster>", "cluster name")
      .action(async (name, cluster, options) =>
        (await import("./staged_upgrades.ts")).runSkip(name, cluster, options)
      ),
  ]);
}
