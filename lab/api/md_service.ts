// SPDX-License-Identifier: AGPL-3.0-or-later

/** The call of the Talos API that destroys a software RAID array. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import { MDService } from "../../proto/gen/talos/machine_pb.ts";
import { type Boot, isConfigured } from "../boot/boot.ts";
import { systemDiskPath } from "../disk.ts";
import { countCall } from "../machine_core.ts";
import { findArrayOn } from "../raid.ts";
import { destroyArray } from "../resources/disk_contents.ts";
import { rolesOfCall } from "./access.ts";

/** Serves `machine.MDService`. */
export function mdService(boot: Boot, roles: ReadonlySet<string>): Service {
  return implementService(MDService, {
    destroy: ({ device }, call) => {
      if (isConfigured(boot) && !rolesOfCall(roles, call).has("os:admin")) {
        throw new CodedError("permissionDenied", "not authorized");
      }
      if (!device.startsWith("/dev/")) {
        throw new CodedError("invalidArgument", `"${device}" is not a path under /dev`);
      }
      const array = boot.core.hardware.disks.find(({ name }) => `/dev/${name}` === device);
      if (array?.members === undefined) throw new CodedError("notFound", "no such array");
      if (findArrayOn(boot, device) || systemDiskPath(boot.core.disk) === device) {
        throw new CodedError("failedPrecondition", "the array is in use");
      }
      destroyArray(boot, array);
      countCall(boot.core, `Destroy ${array.name}`);
      return {};
    },
  });
}
