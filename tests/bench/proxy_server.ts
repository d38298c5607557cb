// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The server of `proxy_bench.ts`. It prints what machines boot with, makes a cluster of the machine
 * that its argument names, prints an Operator's way in, and ends with its standard input.
 *
 * @module
 */

import { getToken, makeCluster, startSecuredSite } from "../access/secured_cluster.ts";

if (import.meta.main) {
  await using site = await startSecuredSite();
  console.log(site.kernelArgs);
  await makeCluster(site, Deno.args[0] ?? "");
  const access = await getToken(await site.as("bench@example.org", "Operator"));
  console.log(JSON.stringify({ ...access, ca: site.caPem }));
  await Deno.stdin.readable.pipeTo(new WritableStream());
}
