// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl serviceaccount token`: creates, lists, revokes and exchanges bearer tokens. @module */

import { isBearerToken, tokenIdOf } from "../../../access/signature/bearer.ts";
import { sh } from "../../../lib/base/shell.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import {
  type IssuedToken,
  type TokenInfo,
  TokenService,
} from "../../../proto/gen/batuta/token_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { showTime } from "../../../resources/auth/activity.ts";
import { type Client, createClient } from "../../../lib/rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import type { ListOptions } from "../account/shared.ts";
import { type ConnectOptions, connectTo, loginOf, withState } from "../connect.ts";
import { serverOf } from "../endpoint.ts";
import { requireTls } from "../login/bearer.ts";
import { printRows } from "../output/rows.ts";
import { readIdToken } from "./id_token.ts";
import { print } from "../output/print.ts";
import { isData } from "../output/formats.ts";

interface CreateOptions extends ListOptions {
  readonly ttl?: string;
  readonly role?: string;
  readonly cluster?: readonly string[];
  readonly description?: string;
}

function withTokens<T>(
  options: ConnectOptions,
  work: (tokens: Client<typeof TokenService>) => Promise<T>,
): Promise<T> {
  return withState(options, (_state, channel) => work(createClient(TokenService, channel)));
}

function rowOf(info: TokenInfo) {
  const { id, account, role, clusters, description, rule } = info;
  return {
    id,
    account,
    role,
    clusters,
    state: info.expired ? "expired" : "valid",
    created: showTime(info.created),
    expires: showTime(info.expiration),
    used: showTime(info.lastUsed),
    rule,
    description,
  };
}

/** Standard output has only the token, for `$(…)`. */
function printIssued({ token, info }: IssuedToken, { output }: ListOptions): void {
  const row = info && rowOf(info);
  print(output, { token, ...row }, () => `${token}\n`);
  if (isData(output)) return;
  console.error(
    `batuta: the token is shown only once and expires at ${row?.expires}; ` +
      `to revoke it, run "${sh`batuta ctl serviceaccount token revoke ${row?.id ?? ""}`}"`,
  );
}

/** Creates a token and prints it. */
export async function runCreate(account: string, options: CreateOptions): Promise<void> {
  const { ttl = "", role, cluster = [], description = "" } = options;
  const clusters = [...cluster];
  // An empty value, as from an unset variable, is refused instead of meaning "no limit".
  const request = { account, ttl, role: role === "" ? " " : role ?? "", clusters, description };
  await withState(options, async (state, channel) => {
    const issued = await createClient(TokenService, channel).create(request);
    printIssued(issued, options);
    for (const name of issued.info?.clusters ?? []) {
      // A token may be meant to create its cluster, so this is no error.
      if (await findResource(state, Cluster, name)) continue;
      console.error(`batuta: the token is limited to cluster "${name}", which does not exist`);
    }
  });
}

/** Prints one row for each token. */
export async function runList(account: string | undefined, options: ListOptions): Promise<void> {
  const { tokens } = await withTokens(options, (tokens) => tokens.list({ account: account ?? "" }));
  const layout = { key: "id", wide: ["created", "rule"], empty: "no tokens" } as const;
  printRows(tokens.map(rowOf), options.output, layout);
}

/** Revokes tokens. */
export function runRevoke(given: readonly string[], options: ConnectOptions): Promise<void> {
  const ids = given.map((each) => each.trim()).map((id) => isBearerToken(id) ? tokenIdOf(id) : id);
  return withTokens(options, async (tokens) => {
    for (const id of new Set(ids)) {
      await tokens.revoke({ id });
      writeOutput(`token ${id} revoked\n`);
    }
  });
}

/** Exchanges the job's ID token. It uses no other credential, which may have expired. */
export async function runExchange(
  options: ListOptions & { readonly rule?: string; readonly audience?: string },
): Promise<void> {
  const server = serverOf(options);
  requireTls(server, "an ID token");
  const idToken = await readIdToken(options.audience ?? new URL(server).origin);
  const channel = await connectTo(server, (await loginOf(server, options)).ca);
  try {
    const request = { idToken, rule: options.rule ?? "" };
    printIssued(await createClient(TokenService, channel).exchange(request), options);
  } finally {
    channel.close();
  }
}
