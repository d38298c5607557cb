// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests a sync of a git source while others write the same resources.

import { equal, match } from "node:assert/strict";
// deno-lint-ignore batuta/no-sleep -- a busy writer yields to the server, and waits for no time
import { setImmediate } from "node:timers/promises";
import { retryOnConflict } from "../../lib/base/retry.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { template } from "./definitions.ts";
import { startSourceSite } from "./git_source_site.ts";

Deno.test("a sync that meets other writes compares again, or fails instead of reporting the earlier commit", async () => {
  await using site = await startSourceSite();
  const { state } = site.server;
  await site.add();
  let fetches = 0;
  site.git.intercept = ({ method }) => void (method === "GET" && fetches++);
  /** Pushes a refused change of the cluster, whose finalizers keep changing during these fetches. */
  const pushDuring = async (busyFetches: number): Promise<string> => {
    const last = fetches + busyFetches;
    let outcome: string | undefined;
    const pushed = site.push({ "fleet/a.yaml": template("a").replace("1.12.9", "1.12.8") })
      .then(
        ({ commit, code }) => outcome = `${commit} ${code}`,
        (error) => outcome = error.message,
      );
    while (outcome === undefined && fetches <= last) {
      await retryOnConflict(async () => {
        const { metadata, protoSpec } = await state.get(refOf(Cluster, "a"));
        const others = metadata.finalizers.filter((each) => each !== "test");
        const finalizers = metadata.finalizers.includes("test") ? others : [...others, "test"];
        await state.update({ metadata: { ...metadata, finalizers }, protoSpec, yamlSpec: "" });
      });
      await setImmediate();
    }
    return await pushed;
  };
  const refusal = async (): Promise<string> =>
    `${await site.repository.git("rev-parse", "HEAD")} GitChangesRefused`;
  equal(await pushDuring(1), await refusal());
  match(await pushDuring(Infinity), RegExp(`^${await refusal()}$|changed during the sync`));
});
