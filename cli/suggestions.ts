// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the right command for a word that is none, such as a verb of `kubectl`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { findNearest } from "../lib/base/nearest.ts";

const SHOW = ["cluster show", "machine show"];
const OUT_OF_SERVICE = ["machine out-of-service"];
const MEMBERS = ["user create --cluster", "user set-role --cluster"];

/** The commands for words of other tools, and for words that many commands have. */
export const OTHER_WORDS: Readonly<Record<string, readonly string[]>> = {
  "annotate": ["edit"],
  "auth": ["whoami", "user list"],
  "cluster-info": ["cluster list", "cluster status"],
  "clusters": ["cluster list"],
  "config": ["context list", "machine config", "kubeconfig"],
  "create": ["cluster create", "patch create", "user create", "apply"],
  "describe": SHOW,
  "dmesg": ["machine logs"],
  "health": ["cluster status", "doctor"],
  "machine lock": ["rollout skip"],
  "machine unlock": ["rollout resume"],
  "machines": ["machine list"],
  "maintenance": OUT_OF_SERVICE,
  "member": MEMBERS,
  "members": MEMBERS,
  "node": ["machine list"],
  "nodes": ["machine list"],
  "poweroff": ["machine shutdown", ...OUT_OF_SERVICE],
  "reset": ["machine wipe"],
  "restart": ["machine reboot", "cluster reboot", "machine restart-service"],
  "revert": ["rollout undo", "secret revert"],
  "rollback": ["rollout undo"],
  "rollout history": ["history"],
  "rollout abort": ["rollout undo", "rollout pause"],
  "rollout promote": ["rollout approve"],
  "rollout restart": ["cluster reboot"],
  "rollout retry": ["rollout resume"],
  "show": SHOW,
  "status": ["cluster status", "cluster list"],
  "taint": ["machine set --node-taint"],
  "undo": ["rollout undo"],
  "upgrade-k8s": ["cluster upgrade --kubernetes"],
  "wait": ["cluster status --wait"],
};

/** These verbs act on workloads, for which Batuta has no command. */
const OF_KUBECTL = "attach cp debug exec expose port-forward proxy run top".split(" ");

const MAX_SUGGESTIONS = 4;

/** The commands below a group that have this name, by their words after `ctl`. */
function findNamed(group: CommandUnknownOpts, name: string, path = ""): string[] {
  return group.createHelp().visibleCommands(group).flatMap((child) => {
    const words = `${path}${child.name()}`;
    return child.name() === name ? [words] : findNamed(child, name, `${words} `);
  });
}

/**
 * What to run instead of an unknown command.
 *
 * @param path The known words after `ctl`.
 * @param unknown The unknown word, and those after it.
 */
export function suggestCommand(
  ctl: CommandUnknownOpts,
  path: readonly string[],
  unknown: readonly string[],
): string | undefined {
  const [word = "", next = ""] = unknown.map((each) => each.toLowerCase());
  if (OF_KUBECTL.includes(word)) {
    return `This is a command of kubectl. Run "batuta ctl kubeconfig CLUSTER", and then "kubectl ${word}".`;
  }
  const key = [`${word} ${next}`, [...path, word].join(" "), word].find((each) =>
    Object.hasOwn(OTHER_WORDS, each)
  );
  const all = OTHER_WORDS[key ?? ""] ?? findNamed(ctl, word);
  const ofGroup = all.filter((line) => line.startsWith(`${path[0]} `));
  const lines = ofGroup.length > 0 ? ofGroup : all;
  if (lines.length === 0 || lines.length > MAX_SUGGESTIONS) return undefined;
  return `Did you mean ${lines.map((line) => `"batuta ctl ${line}"`).join(" or ")}?`;
}

/** Replaces the parser's error for an unknown subcommand, which knows only similar spellings. */
export function explainUnknownCommands(
  group: CommandUnknownOpts,
  wholeCtl: () => CommandUnknownOpts,
  path: readonly string[] = [],
): void {
  if (group.commands.length === 0) return;
  group.on("command:*", (unknown: string[]) => {
    const [word = ""] = unknown;
    const names = group.createHelp().visibleCommands(group).map((child) => child.name());
    const prefix = ["batuta ctl", ...path].join(" ");
    const nearest = findNearest(word, names);
    const advice = suggestCommand(wholeCtl(), path, unknown) ??
      (nearest ? `Did you mean "${prefix} ${nearest}"?` : `See "${prefix} --help".`);
    group.error(`error: unknown command '${word}'\n${advice}`, {
      code: "commander.unknownCommand",
    });
  });
  for (const child of group.commands) {
    explainUnknownCommands(child, wholeCtl, [...path, child.name()]);
  }
}
