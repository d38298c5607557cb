// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl rollout`, and the option `--wait` of the commands that start a rollout. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { commandGroup, optionalCluster } from "../options.ts";
import { outputOption } from "../output/formats.ts";
import { readTimeout } from "../usage.ts";
import { timeoutOption, waitingCommand } from "../wait_options.ts";
import type { Aftermath } from "./goal.ts";
import { Subjects } from "./subjects.ts";

/** The command `rollout`. */
export function rolloutCommand(): CommandUnknownOpts {
  return commandGroup("rollout", "follow patches, upgrades, reboots and CA rotations", [
    waitingCommand(
      "status",
      "follow the rollouts of a cluster machine by machine; fails as soon as a person is needed",
      { wait: undefined, until: "they have ended (default for text)", timeout: "none" },
    )
      .addArgument(optionalCluster())
      .addOption(outputOption("text"))
      .action(async (cluster, options) =>
        (await import("./status.ts")).runRolloutStatus(cluster, options)
      ),
  ]);
}

/** The commands that return before their effect, and have no wait of their own. */
const AFTERMATHS: Readonly<Record<string, Aftermath>> = {
  "address update-images": "rollouts",
  "apply": "all",
  "cluster contract": "rollouts",
  "cluster endpoint": "rollouts",
  "cluster images": "rollouts",
  "cluster readopt": "readoption",
  "cluster release": "all",
  "cluster resume": "all",
  "cluster set": "all",
  "cluster unlock": "all",
  "cluster window delete": "all",
  "cluster window open": "all",
  "edit": "all",
  "fleet approve": "stages",
  "fleet resume": "stages",
  "fleet skip": "stages",
  "machine move": "rollouts",
  "machine readmit": "all",
  "machine release": "all",
  "machine set": "rollouts",
  "machine shutdown": "powerOff",
  "machine uncordon": "rollouts",
  "machine unlock": "rollouts",
  "patch create": "rollouts",
  "patch delete": "rollouts",
  "patch edit": "rollouts",
  "patch retry": "rollouts",
  "revert": "all",
  "risk acknowledge": "all",
  "secret revert": "all",
  "secret set": "all",
  "site apply": "rollouts",
  "source create": "all",
  "source resume": "all",
  "source sync": "all",
};

/** The commands of these names write, although they have `--output`. */
const WRITES_WITH_OUTPUT = ["create", "label", "pause"];

const UNTIL: Readonly<Record<Aftermath, string>> = {
  rollouts: "the change is rolled out; fail as soon as a person is needed",
  all: "the change is rolled out; fail as soon as a person is needed",
  powerOff: "the machine is off",
  readoption: "the machines are taken back or installed",
  stages: "the staged upgrade ends, stops or needs an approval",
};

/**
 * Gives a command `--wait`. One that returns only when its work is done accepts the option too, so
 * that a script need not know which commands do.
 *
 * @param words The command's words after `ctl`.
 */
export function addWait(command: CommandUnknownOpts, words: string): void {
  const has = (flag: string): boolean => command.options.some(({ long }) => long === flag);
  if (has("--wait")) return;
  const aftermath = Object.hasOwn(AFTERMATHS, words) ? AFTERMATHS[words] : undefined;
  if (aftermath === undefined) {
    const isReading = has("--output") && !WRITES_WITH_OUTPUT.includes(command.name());
    if (!isReading) command.addOption(new Option("--wait").hideHelp());
    return;
  }
  command.option("--wait", `wait until ${UNTIL[aftermath]}`);
  command.option("--no-wait", "return without waiting");
  const timeout = timeoutOption(aftermath === "stages" ? "none" : "30m");
  if (!has("--timeout")) command.addOption(timeout.implies({ wait: true }));
  let timeoutMs = 0;
  command.hook("preAction", () => {
    command.setOptionValue("subjects", new Subjects());
    timeoutMs = readTimeout(String(command.opts().timeout));
  }).hook("postAction", async () => {
    const { wait, dryRun } = command.opts();
    if (wait !== true || dryRun === true) return;
    if (aftermath === "stages") {
      const { runStatus } = await import("../staged_upgrades/staged_upgrades.ts");
      const limit = String(command.opts().timeout);
      return await runStatus(command.args[0], {
        ...command.opts(),
        wait,
        timeout: limit,
        output: "text",
      });
    }
    await (await import("./wait.ts")).waitAfter(command.opts(), aftermath, Date.now() + timeoutMs);
  });
}
