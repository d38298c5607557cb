// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl kubeconfig` and `kubetoken`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import {
  clusterFirst,
  clusterOption,
  commandGroup,
  listCommand,
  serverCommand,
} from "../options.ts";
import { usageError } from "../../usage.ts";

/** The command `kubeconfig`. */
export function kubeconfigCommand(): CommandUnknownOpts {
  return serverCommand(
    "kubeconfig",
    "add a cluster to your kubeconfig and make it the current context",
  )
    .argument("[cluster]", "cluster name").addOption(clusterOption())
    .argument("[file]", 'file to update, or "-" to print (default: $KUBECONFIG or ~/.kube/config)')
    .option(
      "--service-account <user>",
      "embed a long-lived token for this Kubernetes user, for automation",
    )
    .option(
      "--groups <names>",
      "comma-separated Kubernetes groups of the token; required with --service-account",
    )
    .option("--ttl <duration>", 'lifetime of the --service-account token (default: "8760h")')
    .addOption(
      new Option(
        "--break-glass",
        "issue a certificate that bypasses the server; marks the cluster as tainted",
      )
        .conflicts("serviceAccount"),
    )
    .option(
      "--force",
      "replace the kubeconfig's existing cluster entry of the same name that has another address",
    )
    .action(async (first, second, options) => {
      const [cluster, file] = clusterFirst(options, first, second);
      if (cluster === undefined) throw usageError("missing required argument 'cluster'");
      await (await import("./kubeconfig.ts")).runKubeconfig(cluster, file, options);
    });
}

/** The command `kubetoken`. */
export function kubetokenCommand(): CommandUnknownOpts {
  const load = () => import("./kubetoken.ts");
  return commandGroup("kubetoken", "list and revoke the tokens that kubectl uses", [
    listCommand(
      "list your tokens, and all tokens of the clusters where you are an Operator",
      "table",
    )
      .argument("[cluster]", "cluster name (default: all clusters)")
      .action(async (cluster, options) => (await load()).runList(cluster ?? "", options)),
    serverCommand("revoke", "revoke tokens and close the connections that use them")
      .argument("[id...]", "token IDs")
      .option("--cluster <name>", "revoke all kubeconfig tokens of this cluster")
      .action(async (ids, options) => (await load()).runRevoke(ids, options)),
    serverCommand("get", "print your token as an ExecCredential; kubectl calls this")
      .argument("<cluster>", "cluster name")
      .requiredOption("--user <name>", "name of the user entry in the kubeconfig")
      .action(async (cluster, options) =>
        (await import("./token_cache.ts")).runGet(cluster, options)
      ),
  ]);
}
