// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, strictEqual, throws } from "node:assert/strict";
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { ctlCommand } from "./command.ts";
import { OTHER_WORDS } from "../suggestions.ts";
import { listLeaves } from "./testing.ts";

function adviceFor(line: string): string {
  const words = line.split(" ");
  let text = "";
  const capture = (command: CommandUnknownOpts): CommandUnknownOpts => {
    command.commands.forEach(capture);
    return command.exitOverride().configureOutput({ writeErr: (part) => void (text += part) });
  };
  throws(() => capture(ctlCommand(words[0])).parse(words, { from: "user" }), {
    code: "commander.unknownCommand",
  });
  return text.trimEnd().split("\n").slice(1).join("\n").replaceAll("batuta ctl ", "");
}

Deno.test("an unknown command names the right one", () => {
  const cases = {
    "drain worker-1 --ignore-daemonsets": 'Did you mean "machine drain"?',
    "cluster Drain worker-1": 'Did you mean "machine drain"?',
    "scale prod": 'Did you mean "cluster scale"?',
    "describe node a": 'Did you mean "cluster show" or "machine show"?',
    "rollout abort": 'Did you mean "rollout undo" or "rollout pause"?',
    "machine restart a": 'Did you mean "machine reboot" or "machine restart-service"?',
    "top nodes": 'This is a command of kubectl. Run "kubeconfig CLUSTER", and then "kubectl top".',
    "clustr list": 'Did you mean "cluster"?',
    "machine rebot": 'Did you mean "machine reboot"?',
    "user constructor": 'See "user --help".',
  };
  for (const [line, advice] of Object.entries(cases)) strictEqual(adviceFor(line), advice, line);
  ok(adviceFor("cordon a").includes('"machine cordon"'));
  ok(adviceFor("upgrade prod").includes('"cluster upgrade"'));
});

Deno.test("every suggested command and option exists", () => {
  const leaves = listLeaves();
  for (const line of Object.values(OTHER_WORDS).flat()) {
    const [words = "", flag] = line.split(" --");
    const command = leaves.get(words);
    ok(command && (!flag || command.options.some(({ long }) => long === `--${flag}`)), line);
  }
});
