// SPDX-License-Identifier: AGPL-3.0-or-later

/** Fetches, lists and revokes the tokens of `kubectl`. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import { parseValues } from "../../../lib/lang/yaml/value.ts";
import { KubernetesTokenService } from "../../../proto/gen/batuta/kubernetes_pb.ts";
import {
  type KubeconfigRequestSchema,
  ManagementService,
} from "../../../proto/gen/omni/management_pb.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { isColorTerminal } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import type { Kubeconfig } from "./file.ts";
import { createTable } from "../output/table.ts";
import { print, timeOrNull } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";

/** Asks the server for a kubeconfig. */
export function fetchKubeconfig(
  cluster: string,
  options: ConnectOptions,
  request: MessageInitShape<typeof KubeconfigRequestSchema>,
): Promise<Kubeconfig> {
  if (!/^[!-~]+$/.test(cluster)) {
    throw usageError(`${JSON.stringify(cluster)} is not a valid cluster name`);
  }
  return withState(options, async (_, channel) => {
    const { kubeconfig } = await createClient(ManagementService, channel).kubeconfig(request, {
      metadata: { context: cluster },
    });
    return parseValues(new TextDecoder().decode(kubeconfig))[0] as Kubeconfig;
  });
}

/** Prints the tokens of one cluster, or of all. */
export async function runList(
  cluster: string,
  options: ConnectOptions & OutputOptions,
): Promise<void> {
  const { tokens } = await withState(
    options,
    (_, channel) => createClient(KubernetesTokenService, channel).list({ cluster }),
  );
  const listed = Object.entries(tokens).map((
    [id, { cluster, identity, user, groups, expiration }],
  ) => ({
    id,
    cluster,
    account: nameOf(identity),
    expires: timeOrNull(expiration ? timestampMs(expiration) : 0),
    user,
    groups,
  }));
  const rows = listed.map(({ id, cluster, account, expires, user, groups }) => [
    id,
    cluster,
    account,
    expires ?? "",
    user === "" ? "the account" : `${user} (${groups.join(", ") || "no groups"})`,
  ]).sort((a, b) => a.slice(1).join().localeCompare(b.slice(1).join()));
  const columns = ["id", "cluster", "account", "expires", "acts as"];
  print(
    options.output,
    listed,
    () => createTable(columns, { bold: isColorTerminal() }).render(rows),
  );
}

/** Revokes tokens by their IDs or by their cluster. */
export async function runRevoke(
  named: string[],
  options: ConnectOptions & { readonly cluster?: string },
): Promise<void> {
  const { cluster = "" } = options;
  if ((cluster === "") === (named.length === 0)) {
    throw usageError("pass either token IDs or --cluster");
  }
  await withState(options, async (_, channel) => {
    const client = createClient(KubernetesTokenService, channel);
    const ids = cluster === ""
      ? named.map((id) => id.toLowerCase())
      : Object.keys((await client.list({ cluster })).tokens);
    await client.revoke({ ids });
    for (const id of ids) console.log(`revoked ${id}`);
    if (ids.length === 0) console.log(`cluster "${cluster}" has no token that you may revoke`);
  });
}
