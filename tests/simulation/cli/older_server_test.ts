// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects } from "node:assert/strict";
import { applyChanges, planOperation } from "../../../cli/ctl/plan/change_set.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { createStateService } from "../../../lib/cosi/remote/service.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { implementService } from "../../../lib/rpc/grpc/service.ts";
import { ChangeSetService } from "../../../proto/gen/batuta/change_set_pb.ts";
import { SysVersion } from "../../../resources/system/server.ts";
import { openLocalChannel } from "./local_channel.ts";

Deno.test("a refused operation names a server that is older than the client", async () => {
  const refuse = (): never => {
    throw new CodedError("invalidArgument", "No such operation");
  };
  const handlers = { plan: refuse, apply: refuse, owners: refuse, run: refuse };
  const state = createState({ store: openMemoryStore() }, []);
  const channel = openLocalChannel(
    [createStateService(state), implementService(ChangeSetService, handlers)],
    new AbortController().signal,
  );
  const operation = { case: "rollout", value: { verb: "pause", target: "one" } } as const;
  const cases = [["0.5.0", /^The server \(0.5.0\) is older/], [VERSION, /^No such/]] as const;
  for (const [version, message] of cases) {
    const spec = { backendVersion: `v1.10.4+batuta.${version}` };
    await putResource(state, SysVersion, { id: "current", spec });
    await rejects(applyChanges(channel, operation), { message });
    await rejects(planOperation(channel, operation, {}), { message });
  }
  channel.close();
  await state.close();
});
