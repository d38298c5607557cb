// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ANNOTATION_JOIN_TRANSPORT, ANNOTATION_READMIT_FROM_DISK } from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { isPlaintextNeeded } from "./plaintext.ts";
import { KMSStatus } from "../../resources/encryption/kms.ts";
import { MachineReadmission } from "../../resources/link/admission.ts";

const CONFIG = {
  machineApiAdvertisedUrl: { scheme: "https", host: "batuta.example.org", port: 8090 },
  formerMachineApiUrls: [],
  kms: { recoveryKeyFiles: [] },
} as const;

Deno.test("isPlaintextNeeded() holds while it is selected, or a machine's image needs it", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await openState({ store: openMemoryStore(), clock: systemClock });
  cleanup.defer(() => state.close());
  for (const type of [InfraProvider, Cluster]) {
    for (const transport of ["plaintext", "tls"]) {
      const annotations = { [ANNOTATION_JOIN_TRANSPORT]: transport };
      await putResource(state, type, { id: "one", spec: {}, annotations });
      strictEqual(isPlaintextNeeded(state, CONFIG), transport === "plaintext");
    }
  }
  for (
    const [url, isNeeded] of [
      ["https://batuta.example.org:8090", false],
      ["grpc://old.example.org:8090", false],
      ["grpc://batuta.example.org:8090?grpc_tunnel=true", true],
    ] as const
  ) {
    const raw = `customization:\n  extraKernelArgs:\n    - siderolink.api=${url}\n`;
    // A wiped machine with Talos 1.10 reports only its schematic.
    for (
      const spec of [{ kernelCmdline: `quiet siderolink.api=${url}` }, { schematic: { raw } }]
    ) {
      await putResource(state, MachineStatus, { id: "machine", spec });
      strictEqual(isPlaintextNeeded(state, CONFIG), isNeeded, JSON.stringify(spec));
    }
  }
});

Deno.test("isPlaintextNeeded() lets a locked machine return that the state does not know", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await openState({ store: openMemoryStore(), clock: systemClock });
  cleanup.defer(() => state.close());
  const recovering = { ...CONFIG, kms: { recoveryKeyFiles: ["prod.key"] } };
  strictEqual(isPlaintextNeeded(state, recovering), false);
  await putResource(state, KMSStatus, { id: "current", spec: { needsPlaintextJoin: true } });
  strictEqual(isPlaintextNeeded(state, recovering), true);
  strictEqual(isPlaintextNeeded(state, CONFIG), false);
  const annotations = { [ANNOTATION_READMIT_FROM_DISK]: "" };
  await putResource(state, MachineReadmission, { id: "machine", spec: {}, annotations });
  strictEqual(isPlaintextNeeded(state, CONFIG), true);
});
