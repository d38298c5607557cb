// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import { peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { CLUSTER, createExample } from "./example.ts";

Deno.test("a kept state gets the example cluster once, whether it is then changed or deleted", async () => {
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const state = createState({ store: openMemoryStore(), clock: virtualClock() }, []);
  const start = async () => [
    await createExample(state, directory, "1.13.9"),
    peekResource(state, Cluster, CLUSTER)?.spec.talosVersion,
  ];
  deepStrictEqual(await start(), [true, "1.13.9"]);
  await putResource(state, Cluster, { id: CLUSTER, spec: { talosVersion: "1.14.0" } });
  deepStrictEqual(await start(), [true, "1.14.0"]);
  await removeResource(state, Cluster, CLUSTER);
  deepStrictEqual(await start(), [false, undefined]);
});
