// SPDX-License-Identifier: AGPL-3.0-or-later

/** Talos's TimeService: a query to a time server that the caller names. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../lib/base/errors.ts";
import { TimeService } from "../../proto/gen/talos/time_pb.ts";
import { implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import type { Boot } from "../boot/boot.ts";
import { queryError } from "../network/time.ts";

/** Serves `time.TimeService`. */
export function timeService(boot: Boot): Service {
  return implementService(TimeService, {
    timeCheck: async ({ server }) => {
      if (server === "") throw new CodedError("invalidArgument", "ntp server is required");
      const error = await queryError(boot, server);
      if (error !== undefined) {
        throw new CodedError("unknown", `error querying NTP server "${server}": ${error}`);
      }
      const now = timestampFromMs(boot.core.clock.nowMs());
      return { messages: [{ server, localtime: now, remotetime: now }] };
    },
  });
}
