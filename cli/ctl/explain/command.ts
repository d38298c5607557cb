// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl explain`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { namespaceOption, readingCommand } from "../options.ts";

/** The command `explain`. */
export function explainCommand(): CommandUnknownOpts {
  return readingCommand(
    "explain",
    "show why a cluster, a node or another resource is not ready, and how to fix it",
  )
    .argument(
      "[name]",
      "cluster or machine; before an ID, a resource type (default: all open problems)",
    )
    .argument("[id]", "resource ID")
    .addOption(namespaceOption())
    .option(
      "--verbose",
      "also show the chain of resources and controllers behind each reason why the resource is not ready",
    )
    .action(async (type, id, options) =>
      (await import("./explain.ts")).runExplain(type, id, options)
    );
}
