// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects } from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../lib/base/errors.ts";
import { VolumeStatusSpecSchema } from "../proto/gen/talos/resource/block_pb.ts";
import { untilVolumeReady } from "./volumes.ts";

Deno.test("a volume that is not ready in time is named, with the error that Talos reports", async () => {
  const spec = create(VolumeStatusSpecSchema, { errorMessage: "error probing disk" });
  const state = {
    async *watch() {
      yield {
        event: [{ resource: { spec: { protoSpec: toBinary(VolumeStatusSpecSchema, spec) } } }],
      };
      throw new CodedError("deadlineExceeded", "Call of /cosi.resource.State/Watch took longer");
    },
  } as unknown as Parameters<typeof untilVolumeReady>[0];
  await rejects(untilVolumeReady(state, "META", {}), /volume META .*: error probing disk$/);
});
