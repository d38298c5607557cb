// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { createReader } from "../../../lib/cosi/engine/state_reader.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosVersion } from "../../../resources/talos_cache/runtime.ts";
import { PRESENT_STATUS } from "./present_status.ts";

Deno.test("the present status follows a copy while the stored status lags", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const types = PRESENT_STATUS.mapped.map(({ type }) => type);
  const reader = createReader({ state, controller: "test", types, onRead: () => {} });
  await putResource(state, MachineStatus, { id: "m", spec: { talosVersion: "v1.11.0" } });
  for (const version of ["v1.12.0", "v1.12.0", "v1.13.0"]) {
    const labels = { [LABEL_CACHED_MACHINE]: "m" };
    await putResource(state, TalosVersion, { id: "m/version", labels, spec: { version } });
    const status = await PRESENT_STATUS.read({ metadata: { id: "m", labels: {} } }, reader);
    strictEqual(status?.spec.talosVersion, version);
  }
});
