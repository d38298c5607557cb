// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok } from "node:assert/strict";
import { EtcdBackupEncryption } from "./backup/etcd_backups.ts";
import { ClusterSecret } from "./cluster/cluster_identity.ts";
import { isDeferrable } from "./deferrable.ts";
import { Config, ProviderJoinConfig } from "./link/join_config.ts";
import { Link, NodeUniqueToken } from "./link/link.ts";
import { MachineStatus } from "./machine/machine.ts";
import { NotificationMessage } from "./notifications/notifications.ts";
import { InfraMachine } from "./provider/infra_machine.ts";
import { MachineRequest } from "./provider/machine_request.ts";
import { SecretRotation } from "./rotation/rotation.ts";
import { TalosConfig } from "./talos/talos_session.ts";

Deno.test("keys and requests to providers are never deferred", () => {
  const keys = [ClusterSecret, Config, EtcdBackupEncryption, NodeUniqueToken, SecretRotation];
  for (const type of [...keys, InfraMachine, MachineRequest, ProviderJoinConfig]) {
    ok(!isDeferrable(type), type.type);
  }
});

Deno.test("admissions, statuses, notifications and client certificates may be deferred", () => {
  for (const type of [Link, MachineStatus, NotificationMessage, TalosConfig]) {
    ok(isDeferrable(type), type.type);
  }
});
