// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl serviceaccount token`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { collect } from "../../repeated_option.ts";
import { commandGroup, listCommand, serverCommand } from "../options.ts";
import { outputOption } from "../output/formats.ts";

/** How to use a token. */
export const API_EXAMPLE = `
Call the JSON API with a token:
  batuta ctl serviceaccount create ci --role Reader --no-key
  export TOKEN=$(batuta ctl serviceaccount token create ci)
  batuta ctl context ca > ca.pem
  curl --cacert ca.pem -H "Authorization: Bearer $TOKEN" https://SERVER/api/v1/resources/clusters

Use the TypeScript client of the npm package, with NODE_EXTRA_CA_CERTS=ca.pem:
  import { createClient } from "batuta/client";
  const client = createClient({ url: "https://SERVER", token: process.env.TOKEN });
  console.log(await client.list("clusters"));

A server with a public certificate needs no ca.pem. /api/v1/openapi.json lists the routes.`;

/** The command `token`. */
export function tokenCommand(): CommandUnknownOpts {
  const load = () => import("./token.ts");
  return commandGroup("token", "manage the bearer tokens of service accounts", [
    serverCommand("create", "create a token and print it once; ctl reads it from BATUTA_TOKEN")
      .argument("<account>", "service account name")
      .option("--ttl <duration>", "lifetime of the token (default: 30d)")
      .option("-r, --role <role>", "highest role of the token (default: the account's role)")
      .option("--cluster <names>", "limit the token to these clusters; repeatable", collect)
      .option("--description <text>", "what the token is for")
      .addOption(outputOption("text"))
      .addHelpText("after", API_EXAMPLE)
      .action(async (account, options) => (await load()).runCreate(account, options)),
    listCommand("list tokens with their limits, expiry and last use")
      .argument("[account]", "service account name")
      .action(async (account, options) => (await load()).runList(account, options)),
    serverCommand("revoke", "revoke tokens; takes effect immediately, also on open connections")
      .argument("<id...>", "ID of a token, or the token itself")
      .action(async (ids, options) => (await load()).runRevoke(ids, options)),
    serverCommand(
      "exchange",
      "print a short-lived token for the OIDC ID token in BATUTA_ID_TOKEN, or of a GitHub Actions job",
    )
      .option("--rule <name>", "the TokenExchangeRule to use, if several accept the job")
      .option("--audience <text>", "audience to request from GitHub (default: the server's URL)")
      .addOption(outputOption("text"))
      .action(async (options) => (await load()).runExchange(options)),
  ]);
}
