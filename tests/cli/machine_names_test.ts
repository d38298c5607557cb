// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { createResource, draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER_MACHINE } from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { startAuthTestServer } from "../../server/api/testing_auth_server.ts";
import { createNameService } from "../../server/view/names/service.ts";
import { readHostNames, resolveDrafts, resolveMachines } from "../../cli/ctl/machine/name.ts";

const uuid = (digit: number): string => `${digit}0000000-0000-4000-a000-00000000000a`;

Deno.test("host names stand for machines only if they are unique and safe", async () => {
  await using server = startAuthTestServer({
    mode: "loopback",
    extend: (policy, parts) => ({ policy, services: [createNameService({ ...parts, policy })] }),
  });
  const { state } = server.connect();
  for (const [digit, hostname] of ["web", "twin", "Twin", "$(date)", uuid(0)].entries()) {
    await createResource(server.state, MachineStatus, uuid(digit), {
      spec: { network: { hostname } },
    });
  }
  deepStrictEqual(await resolveMachines(state, [" WEB", uuid(1).toUpperCase()]), [
    uuid(0),
    uuid(1),
  ]);
  await rejects(resolveMachines(state, ["twin"]), new RegExp(`${uuid(1)} .*\\n +${uuid(2)} `));
  await rejects(resolveMachines(state, ["wbe"]), /did you mean "web"/);

  const names = await readHostNames(state);
  deepStrictEqual([0, 1, 3, 4].map(uuid).map(names.inText), ["web", uuid(1), uuid(3), uuid(4)]);
  strictEqual(names.withUuid(uuid(0)), `web (${uuid(0)})`);

  const [node, patch] = await resolveDrafts(state, [
    draftOf(MachineSetNode, newMetadata(MachineSetNode, "web"), { spec: {} }),
    draftOf(ConfigPatch, newMetadata(ConfigPatch, "web"), {
      spec: {},
      labels: { [LABEL_CLUSTER_MACHINE]: "web" },
    }),
  ]);
  deepStrictEqual(
    [node?.metadata.id, patch?.metadata.id, patch?.metadata.labels],
    [uuid(0), "web", { [LABEL_CLUSTER_MACHINE]: uuid(0) }],
  );
});
