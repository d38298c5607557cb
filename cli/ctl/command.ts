// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta ctl`: the command-line client of a running server.
 *
 * Each folder declares its commands in `command.ts`. A command imports its implementation only when
 * it runs, which keeps startup fast.
 *
 * @module
 */

import { Command, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { serviceAccountCommand, userCommand, whoamiCommand } from "./account/command.ts";
import { addressCommand } from "./address/command.ts";
import { auditCommand } from "./audit/command.ts";
import { autoscalerCommand } from "./autoscaler/command.ts";
import { backupCommand } from "./backup/command.ts";
import { clusterCommand } from "./cluster/command.ts";
import { diskCommand } from "./disk/command.ts";
import { doctorCommand } from "./doctor/command.ts";
import { explainCommand } from "./explain/command.ts";
import { fleetCommand } from "./staged_upgrades/command.ts";
import { historyCommands } from "./history/command.ts";
import { joinTokenCommand } from "./join_token/command.ts";
import { kubeconfigCommand, kubetokenCommand } from "./kubeconfig/command.ts";
import { contextCommand, loginCommand, logoutCommand } from "./login/command.ts";
import { logsCommand, machineCommand } from "./machine/command.ts";
import { kubernetesReleaseCommand } from "./kubernetes_release.ts";
import { mediaCommand } from "./media.ts";
import { serverCommand, yesOption } from "./options.ts";
import { notificationCommand } from "./notifications/command.ts";
import { patchCommand } from "./patch/command.ts";
import { providerCommand } from "./provider/command.ts";
import { apiResourcesCommand, resourceCommands } from "./resource/command.ts";
import { riskCommand } from "./risk/command.ts";
import { secretCommand } from "./secret/command.ts";
import { siteCommands } from "./site/command.ts";
import { sourceCommand } from "./git_sources/command.ts";
import { supportCommand } from "./support.ts";
import { talosconfigCommand } from "./talosconfig/command.ts";
import { templateCommand } from "./template/command.ts";
import { tokenCommand } from "./token/command.ts";
import { versionCommand } from "./version.ts";

function completionCommand(): CommandUnknownOpts {
  return new Command("completion").description("print a shell completion script")
    .argument("<shell>", "bash, zsh or fish")
    .action(async (shell) => (await import("./completion.ts")).runCompletion(shell));
}

function completeCommand(siblings: readonly CommandUnknownOpts[]): CommandUnknownOpts {
  return serverCommand("complete", "print completion candidates; the completion scripts call this")
    .argument("[word...]")
    .allowUnknownOption()
    .action(async (words, options) =>
      (await import("./completion.ts")).runComplete(words, siblings, options)
    );
}

/** The function that declares each subcommand, by name. The help has the same order. */
const DECLARATIONS: Readonly<Record<string, () => CommandUnknownOpts | CommandUnknownOpts[]>> = {
  get: resourceCommands,
  list: resourceCommands,
  watch: resourceCommands,
  apply: resourceCommands,
  diff: resourceCommands,
  edit: resourceCommands,
  delete: resourceCommands,
  secret: secretCommand,
  explain: explainCommand,
  doctor: doctorCommand,
  risk: riskCommand,
  cluster: clusterCommand,
  fleet: fleetCommand,
  backup: backupCommand,
  template: templateCommand,
  patch: patchCommand,
  history: historyCommands,
  revert: historyCommands,
  talosconfig: talosconfigCommand,
  kubeconfig: kubeconfigCommand,
  kubetoken: kubetokenCommand,
  logs: logsCommand,
  machine: machineCommand,
  disk: diskCommand,
  media: mediaCommand,
  "kubernetes-release": kubernetesReleaseCommand,
  site: siteCommands,
  netboot: siteCommands,
  support: supportCommand,
  audit: auditCommand,
  jointoken: joinTokenCommand,
  "api-resources": apiResourcesCommand,
  provider: providerCommand,
  address: addressCommand,
  source: sourceCommand,
  notification: notificationCommand,
  autoscaler: autoscalerCommand,
  user: userCommand,
  serviceaccount: serviceAccountCommand,
  token: tokenCommand,
  whoami: whoamiCommand,
  login: loginCommand,
  logout: logoutCommand,
  context: contextCommand,
  version: versionCommand,
  completion: completionCommand,
};

/** A script can pass `--yes` to every command, without knowing which ones may ask. */
function acceptingYes(command: CommandUnknownOpts): CommandUnknownOpts {
  command.commands.forEach(acceptingYes);
  if (command.commands.length > 0 || command.options.some(({ long }) => long === "--yes")) {
    return command;
  }
  return command.addOption(yesOption().hideHelp());
}

/**
 * The command `ctl`. If `only` names a subcommand, the others are left out, because declaring them
 * all takes longer than most calls.
 */
export function ctlCommand(only = ""): CommandUnknownOpts {
  const chosen = Object.hasOwn(DECLARATIONS, only) ? DECLARATIONS[only] : undefined;
  const declarations = new Set(chosen === undefined ? Object.values(DECLARATIONS) : [chosen]);
  const commands = [...declarations].flatMap((declare) => declare());
  // `ctl` parses the connection options wherever they appear, and passes them to the subcommand.
  const ctl = serverCommand("ctl", "manage clusters and machines through a running server")
    .hook("preAction", (parent, action) => {
      for (const [name, value] of Object.entries(parent.opts())) {
        action.setOptionValueWithSource(name, value, "cli");
      }
    });
  for (const command of commands) ctl.addCommand(acceptingYes(command));
  return ctl.addCommand(completeCommand(commands), { hidden: true });
}
