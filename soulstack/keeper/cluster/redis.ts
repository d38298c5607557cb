// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A connection to Redis that comes back by itself; while it is away, commands fail at once.
 *
 * @module
 */

import { Redis } from "ioredis";
import { CodedError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/log.ts";
import { formatHostPort } from "../../../lang/host_port.ts";
import type { KeeperConfig } from "../config/config.ts";

export async function openRedis(
  { addr, timeout }: KeeperConfig["redis"],
  password: string | undefined,
  log: Logger,
): Promise<Redis> {
  let hasConnected = false;
  const redis = new Redis({
    ...addr,
    ...(password === undefined ? {} : { password }),
    lazyConnect: true,
    connectTimeout: timeout,
    commandTimeout: timeout,
    disconnectTimeout: 0,
    // A command about a lease that arrives late would act on a past that is over.
    enableOfflineQueue: false,
    maxRetriesPerRequest: 0,
    autoResubscribe: false,
    retryStrategy: (attempt) => hasConnected ? Math.min(attempt * 100, 1000) : null,
  });
  let failure: unknown;
  redis.on("error", (error) => {
    if (hasConnected && failure === undefined) log.warn("redis lost", { error });
    failure ??= error;
  });
  redis.on("ready", () => {
    if (hasConnected) log.info("redis is back");
    [hasConnected, failure] = [true, undefined];
  });
  try {
    await redis.connect();
    await redis.ping();
    return redis;
  } catch (error) {
    await closeRedis(redis);
    throw new CodedError(
      "unavailable",
      `Cannot use Redis at "${"path" in addr ? addr.path : formatHostPort(addr)}"`,
      { cause: failure ?? error },
    );
  }
}

export async function closeRedis(redis: Redis): Promise<void> {
  if (redis.status !== "end") redis.disconnect();
  // The client destroys its socket from a timer.
  await new Promise((resolve) => setTimeout(resolve, 2));
}
