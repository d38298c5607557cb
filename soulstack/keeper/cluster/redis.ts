// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Opens a Redis connection that reconnects automatically. While it is disconnected, commands fail
 * immediately instead of being queued.
 *
 * @module
 */

import { Redis, type RedisOptions } from "ioredis";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { formatHostPort } from "../../../lib/lang/host_port.ts";
import type { KeeperConfig } from "../config/config.ts";
import type { Vault } from "../vault/vault.ts";
import { CertificateFiles, checkedPem } from "../../../lib/base/certificate_files.ts";

type Settings = KeeperConfig["redis"];

function describe({ addr, sentinel }: Settings): string {
  if (addr !== undefined) return `at "${"path" in addr ? addr.path : formatHostPort(addr)}"`;
  return `"${sentinel.master_name}" of the Sentinels at ${
    sentinel.addrs.map(formatHostPort).join(", ")
  }`;
}

async function connectionOptions(
  { addr, sentinel, password_ref, tls: { enabled, ...files }, timeout }: Settings,
  vault: Pick<Vault, "resolve">,
): Promise<Omit<RedisOptions, "replyMapping">> {
  const pem = new CertificateFiles(files, checkedPem);
  // The client copies these options for each connection, which calls the getters.
  const tls = {
    get ca() {
      return pem.current().ca;
    },
    get cert() {
      return pem.current().cert;
    },
    get key() {
      return pem.current().key;
    },
  };
  return {
    ...addr,
    ...password_ref && { password: await vault.resolve(password_ref, "password") },
    ...enabled && { tls, sentinelTLS: tls, enableTLSForSentinelMode: true },
    ...sentinel.master_name && {
      name: sentinel.master_name,
      sentinels: [...sentinel.addrs],
      sentinelCommandTimeout: timeout,
      // The old primary accepts writes until the Sentinels have made it a replica.
      failoverDetector: true,
    },
    ...sentinel.password_ref &&
      { sentinelPassword: await vault.resolve(sentinel.password_ref, "password") },
  };
}

function explain(error: unknown): unknown {
  const code = String(Object(error).message).split(" ")[0];
  if (code !== "NOAUTH" && code !== "WRONGPASS") return error;
  return new CodedError(
    "unauthenticated",
    `The password is ${
      code === "NOAUTH" ? "missing" : "wrong"
    }: pass it to "keeper init --setup" in KEEPER_REDIS_PASSWORD, or store it at redis.password_ref`,
  );
}

export async function openRedis(
  settings: Settings,
  vault: Pick<Vault, "resolve">,
  log: Logger,
): Promise<Redis> {
  const refuse = (cause: unknown) =>
    new CodedError("unavailable", `Cannot use Redis ${describe(settings)}`, { cause });
  const options = await connectionOptions(settings, vault).catch((error) =>
    Promise.reject(refuse(error))
  );
  const { timeout } = settings;
  let hasConnected = false;
  const pauseMs = (attempt: number) => hasConnected ? Math.min(attempt * 100, 1000) : null;
  const redis = new Redis({
    ...options,
    lazyConnect: true,
    connectTimeout: timeout,
    commandTimeout: timeout,
    // After a failover the address leads to the new primary, but an open connection still leads to
    // the old one, which is now silent or a replica.
    socketTimeout: timeout,
    reconnectOnError: ({ message }) => message.startsWith("READONLY"),
    disconnectTimeout: 0,
    // A queued lease command would arrive late and act on outdated state.
    enableOfflineQueue: false,
    maxRetriesPerRequest: 0,
    autoResubscribe: false,
    retryStrategy: pauseMs,
    sentinelRetryStrategy: pauseMs,
  });
  let failure: unknown;
  redis.on("error", (error) => {
    if (hasConnected && failure === undefined) log.warn("redis connection lost", { error });
    failure ??= error;
  });
  redis.on("ready", () => {
    if (hasConnected) log.info("redis connection restored");
    [hasConnected, failure] = [true, undefined];
  });
  try {
    await redis.connect();
    await redis.ping();
    return redis;
  } catch (error) {
    await closeRedis(redis);
    throw refuse(explain(failure ?? error));
  }
}

export async function closeRedis(redis: Redis): Promise<void> {
  if (redis.status !== "end") redis.disconnect();
  // The client destroys its socket from a timer.
  await new Promise((resolve) => setTimeout(resolve, 2));
}
