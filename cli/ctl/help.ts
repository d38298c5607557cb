// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shortens the help of a large command group to its everyday commands; `--all` lists the rest. @module */

import { type CommandUnknownOpts, Help } from "@commander-js/extra-typings";

/** A task by its plain name, and the words after `batuta ctl` that do it. */
export type Example = readonly [task: string, line: string];

/** The short help of a group. */
export interface ShortHelp {
  readonly commands: readonly string[];
  /** Completes "also lists the commands for". */
  readonly others: string;
}

function pathOf(command: CommandUnknownOpts): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

/** Completion and the reference still get all commands, because only the formatting changes. */
export function withShortHelp(
  group: CommandUnknownOpts,
  { commands, others }: ShortHelp,
): CommandUnknownOpts {
  return group.configureHelp({
    formatHelp(command, helper) {
      const format = () => Help.prototype.formatHelp.call(helper, command, helper);
      if (command.args.includes("--all")) return format();
      const shown = helper.visibleCommands(command).filter((each) =>
        commands.includes(each.name())
      );
      helper.visibleCommands = () => shown;
      const more = `"${pathOf(command)} --help --all" also lists the commands for ${others}.`;
      return `${format()}\n${helper.boxWrap(more, helper.helpWidth ?? 80)}\n`;
    },
  });
}

/** The text that follows the help of a command. */
export function formatExamples(heading: string, examples: readonly Example[]): string {
  const width = Math.max(...examples.map(([task]) => task.length));
  const lines = examples.map(([task, line]) => `  ${task.padEnd(width)}  ${line}`);
  return `\n${heading}, after "batuta ctl":\n${lines.join("\n")}`;
}
