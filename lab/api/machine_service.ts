// SPDX-License-Identifier: AGPL-3.0-or-later

/** Talos's MachineService: configuration, power, META, services and files. @module */

import { CodedError } from "../../lib/base/errors.ts";
import {
  MachineService,
  RebootRequest_Mode,
  type ResetRequest,
} from "../../proto/gen/talos/machine_pb.ts";
import { type Handlers, implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import { applyTo } from "../boot/activate.ts";
import { applyConfiguration } from "./apply.ts";
import type { Boot } from "../boot/boot.ts";
import { switchEntries, upgradeAndReboot } from "../boot/boot_entries.ts";
import { snapshotHandlers } from "./snapshot_calls.ts";
import { etcdHandlers } from "./etcd_calls.ts";
import { imageHandlers } from "./image_calls.ts";
import { logHandlers } from "./log_calls.ts";
import { checkReady, requestReboot, requestReset, requestShutdown } from "../boot/power.ts";
import { setMeta } from "../boot/status.ts";
import { serviceHandlers } from "./service_calls.ts";
import { usageHandlers } from "./usage_calls.ts";
import { protectsMetaKeys, redactsResources } from "../versions.ts";

/** The only path that the List call supports. */
const ETCD_DATA = "/var/lib/etcd/member";

/** The META keys that Talos manages itself; 0x06 is the fallback of an upgrade. */
const PROTECTED_META_KEYS = [0x00, 0x06, 0x07, 0x08, 0x09, 0x11, 0x12];

type MachineHandlers = Partial<Handlers<typeof MachineService>>;

/** Serves `machine.MachineService`. */
export function machineService(boot: Boot): Service {
  return implementService(MachineService, {
    ...powerHandlers(boot),
    ...systemHandlers(boot),
    ...metaHandlers(boot),
    ...etcdHandlers(boot),
    ...snapshotHandlers(boot),
    ...logHandlers(boot),
    ...serviceHandlers(boot),
    ...imageHandlers(boot),
    ...usageHandlers(boot),
  });
}

function powerHandlers(boot: Boot): MachineHandlers {
  const actorId = crypto.randomUUID();
  return {
    applyConfiguration: async (request) => ({
      messages: [
        await applyConfiguration(boot, request, {
          activate: (config) => applyTo(boot, config),
          reboot: () => laterReboot(boot),
        }),
      ],
    }),
    reboot: ({ mode }) => {
      requestReboot(boot, actorId, mode === RebootRequest_Mode.POWERCYCLE);
      return { messages: [{ actorId }] };
    },
    shutdown: () => {
      requestShutdown(boot, actorId);
      return { messages: [{ actorId }] };
    },
    reset: (request: ResetRequest) => {
      requestReset(boot, request);
      return { messages: [{ actorId }] };
    },
    rollback: () => {
      checkReady(boot);
      switchEntries(boot);
      requestReboot(boot, actorId);
      return { messages: [{}] };
    },
    upgrade: async (request) => {
      const { preserve, stage, force } = request;
      if (boot.stage === "maintenance" && (preserve || stage || force)) {
        throw new CodedError("unimplemented", "upgrade options are not supported in maintenance");
      }
      await upgradeAndReboot(boot, request);
      return { messages: [{ ack: "Upgrade request received", actorId }] };
    },
  };
}

/** Reboots after the reply has been sent and no other operation is running. */
function laterReboot(boot: Boot): void {
  void boot.core.clock.sleep(0, boot.signal).then(() => {
    if (!boot.signal.aborted && boot.busyWith === undefined) requestReboot(boot);
  });
}

function systemHandlers(boot: Boot): MachineHandlers {
  return {
    version: () => ({
      messages: [{
        version: {
          tag: boot.version,
          sha: "00000000",
          built: "2026-01-01T00:00:00Z",
          goVersion: "go1.25.0",
          os: "linux",
          arch: "amd64",
        },
        platform: {
          name: boot.core.platform,
          mode: boot.core.platform === "metal" ? "metal" : "cloud",
        },
        features: { rbac: true, resourceRedaction: redactsResources(boot.version) },
      }],
    }),
    hostname: () => ({ messages: [{ hostname: boot.hostname }] }),
    list: async function* ({ root }) {
      const name = root.replace(/\/+$/, "");
      if (name !== ETCD_DATA || boot.core.disk.etcdMemberId === undefined) {
        throw new CodedError("unknown", `lstat ${root}: no such file or directory`);
      }
      yield await Promise.resolve({ name, relativeName: ".", isDir: true });
    },
    read: async function* ({ path }) {
      const text = path === "/proc/sys/kernel/random/boot_id"
        ? `${boot.id}\n`
        : boot.files.get(path);
      if (text === undefined) {
        throw new CodedError("notFound", `open ${path}: no such file or directory`);
      }
      yield await Promise.resolve({ bytes: new TextEncoder().encode(text) });
    },
  };
}

function metaHandlers(boot: Boot): MachineHandlers {
  const checkKey = (key: number): void => {
    if (key > 255) throw new CodedError("invalidArgument", "key must be a uint8");
    if (protectsMetaKeys(boot.version) && PROTECTED_META_KEYS.includes(key)) {
      throw new CodedError(
        "permissionDenied",
        `META key 0x${key.toString(16)} is managed by Talos`,
      );
    }
  };
  return {
    metaWrite: ({ key, value }) => {
      checkKey(key);
      setMeta(boot, key, new TextDecoder().decode(value));
      return { messages: [{}] };
    },
    metaDelete: ({ key }) => {
      checkKey(key);
      if (!setMeta(boot, key, undefined)) throw new CodedError("notFound", "key not found");
      return { messages: [{}] };
    },
  };
}
