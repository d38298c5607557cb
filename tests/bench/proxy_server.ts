// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The server process of `proxy_bench.ts`. It prints the boot arguments for machines, creates a
 * cluster from the given machine, prints Operator credentials, and exits when its standard input
 * closes.
 *
 * @module
 */

import { getToken, makeCluster, startSecuredSite } from "../support/secured_cluster.ts";

if (import.meta.main) {
  await using site = await startSecuredSite();
  console.log(site.kernelArgs);
  await makeCluster(site, Deno.args[0] ?? "");
  const access = await getToken(await site.as("bench@example.org", "Operator"));
  console.log(JSON.stringify({ ...access, ca: site.caPem }));
  await Deno.stdin.readable.pipeTo(new WritableStream());
}
