// SPDX-License-Identifier: AGPL-3.0-or-later

/** Serializes asynchronous work by key. @module */

/** Runs a job when the key is free, in order of arrival. A failed job releases the key too. */
export type KeyedLock<K> = <T>(key: K, job: () => Promise<T>) => Promise<T>;

/** Creates a lock that `holders` jobs of each key may hold at once. It keeps no idle key. */
export function createKeyedLock<K = string>(holders = 1): KeyedLock<K> {
  const queues = new Map<K, { running: number; readonly waiting: (() => void)[] }>();
  return async (key, job) => {
    const queue = queues.get(key) ?? { running: 0, waiting: [] };
    queues.set(key, queue);
    if (queue.running < holders) queue.running++;
    else await new Promise<void>((start) => queue.waiting.push(start));
    try {
      return await job();
    } finally {
      const next = queue.waiting.shift();
      if (next !== undefined) next();
      else if (--queue.running === 0) queues.delete(key);
    }
  };
}
