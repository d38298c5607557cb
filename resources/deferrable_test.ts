// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok } from "node:assert/strict";
import { EtcdBackupEncryption } from "./backup/etcd_backup_encryption.ts";
import { ClusterSecret } from "./cluster/cluster_secret.ts";
import { isDeferrable } from "./deferrable.ts";
import { Config } from "./link/config.ts";
import { Link } from "./link/link.ts";
import { NodeUniqueToken } from "./link/node_unique_token.ts";
import { ProviderJoinConfig } from "./link/provider_join_config.ts";
import { MachineStatus } from "./machine/machine_status.ts";
import { NotificationMessage } from "./notifications/notification_message.ts";
import { InfraMachine } from "./provider/infra_machine.ts";
import { MachineRequest } from "./provider/machine_request.ts";
import { SecretRotation } from "./rotation/secret_rotation.ts";
import { TalosConfig } from "./talos/talos_config.ts";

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
