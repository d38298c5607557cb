// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl template` and its subcommands. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import {
  acceptRiskOption,
  commandGroup,
  optionalCluster,
  serverCommand,
  timeoutOption,
  yesOption,
} from "../options.ts";
import { planOutputOption } from "../plan/formats.ts";
import { allowedDirOption, allowWipeOption, DELETION_TIMEOUT } from "./options.ts";

function onTemplates(name: string, description: string) {
  return serverCommand(name, description)
    .requiredOption(
      "-f, --file <path...>",
      'templates, directories to search for templates, or "-" for standard input',
    )
    .addOption(allowedDirOption());
}

function onTemplate(name: string, description: string) {
  return serverCommand(name, description)
    .requiredOption("-f, --file <path>", 'template, or "-" for standard input');
}

function pruneOption() {
  return new Option(
    "--prune",
    "also delete the patches, extensions, manifests and health checks that the template did not create",
  );
}

function syncCommands(): CommandUnknownOpts[] {
  return [
    onTemplates("diff", "show what a sync would change; exit with 0 if nothing, else 1, 2 on error")
      .addOption(pruneOption())
      .addOption(planOutputOption().default("text" as const))
      .action(async (options) => (await import("./sync.ts")).runTemplateDiff(options)),
    onTemplates("sync", "create or update clusters so that they match their templates")
      .addOption(pruneOption())
      .addOption(allowWipeOption()).addOption(yesOption())
      .option("--dry-run", "show the server's plan, but change nothing; exit with 1 on a refusal")
      .option("--force", "sync even if a machine would get an invalid configuration")
      .addOption(acceptRiskOption())
      .option("--no-wait", "do not wait for deletions; the sync may then have to be repeated")
      .addOption(timeoutOption(DELETION_TIMEOUT))
      .option(
        "--wait-ready <duration>",
        "wait until the change is rolled out; fail after this timeout",
      )
      .action(async (options) => (await import("./sync.ts")).runSync(options)),
  ];
}

/** The command `template`. */
export function templateCommand(): CommandUnknownOpts {
  return commandGroup("template", "manage clusters with cluster templates", [
    onTemplates("validate", "check templates and their files, without a server")
      .action(async (options) => (await import("./render.ts")).runValidate(options)),
    onTemplates("render", "print the resources of templates, without a server")
      .option("--manifest <name>", "print only the Kubernetes objects of this manifest or chart")
      .action(async (options) => (await import("./render.ts")).runRender(options)),
    ...syncCommands(),
    onTemplate(
      "status",
      "wait until the cluster of a template is ready and its changes are rolled out",
    )
      .option("--wait <duration>", "fail if the cluster is not ready after this timeout", "5m")
      .action(async (options) => (await import("./cluster.ts")).runTemplateStatus(options)),
    serverCommand("export", "print a template that describes an existing cluster")
      .addArgument(optionalCluster())
      .option("-c, --cluster <name>", "cluster name, instead of the argument")
      .option("-f, --file <path>", "save the template in this file")
      .option("--force", "replace the file if it exists")
      .option("--include-kernel-args", "also export kernel arguments that no template has set")
      .action(async (cluster, options) =>
        (await import("./export.ts")).runExport(cluster, options)
      ),
    onTemplate("delete", "delete the cluster of a template, and wipe its machines")
      .option("--dry-run", "show the effects, but change nothing")
      .addOption(yesOption())
      .option("--no-wait", "start the deletion and return without waiting for it")
      .addOption(timeoutOption(DELETION_TIMEOUT))
      .action(async (options) => (await import("./cluster.ts")).runTemplateDelete(options)),
  ]);
}
