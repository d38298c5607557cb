// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { describeRequests, listOutages, RequestLog, type Requests } from "./requests.ts";

async function count(...lines: readonly string[]): Promise<Requests> {
  const log = new RequestLog();
  await log.read(new Blob(lines.map((line) => `requests ${line}\n`)).stream());
  return log.collect();
}

Deno.test("a repeated line counts once, and a restarted client adds its requests", async () => {
  const requests = await count(
    "1 web=0/5/0",
    "1 web=1/9/1",
    "1 web=0/5/0",
    "2 web=1/3/0 cache=2/3/0",
  );
  match(
    describeRequests(requests),
    /^2 of 12 requests .*, cache lost 2 of 3, web lost 2 of 12, 1 took over/,
  );
});

Deno.test("only a replicated application that answers nothing has an outage", async () => {
  const requests = await count(
    "1 web=10/10/0 slow=9/9/0 cache=10/10/0 ingress/udp=10/10/0",
    "1 web=10/40/0 slow=20/40/0",
  );
  deepStrictEqual(listOutages(requests), ["ingress/udp", "web"]);
});
