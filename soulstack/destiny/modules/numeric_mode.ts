// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Recognizes a file mode that has lost its leading zero. YAML 1.2 reads `0750` as 750, which an
 * Ansible module applies as mode 1356. The sources show how a number was written. Input and state
 * are stored as JSON, so only the number is left to judge.
 *
 * @module
 */

/** The names of parameters and variables that hold a file mode. */
export const MODE_KEY = /(?:^|_)(?:mode|umask)$/;

/** Whether the owner can read, no class exceeds the one before it, and each writer can read. */
function isUsual(mode: number): boolean {
  const [owner, group, others] = [mode >> 6 & 7, mode >> 3 & 7, mode & 7];
  const hasUselessStickyBit = (mode & 0o1020) === 0o1000;
  return mode <= 0o7777 && owner >= 4 && (group & ~owner) === 0 && (others & ~group) === 0 &&
    [group, others].every((bits) => (bits & 6) !== 2) && !hasUselessStickyBit;
}

/** Whether the digits of a number may be meant as octal. Those of 420, which is 0644, are not. */
export function mayBeOctalMode(key: string, value: unknown): boolean {
  if (typeof value === "string" || !MODE_KEY.test(key)) return false;
  const digits = String(value);
  if (key.endsWith("umask")) return /^[12]?[2367][267]$/.test(digits);
  return /^[0-7]{3,4}$/.test(digits) && (isUsual(parseInt(digits, 8)) || !isUsual(Number(digits)));
}

export function describeNumericMode(key: string): string {
  return `Parameter "${key}" is a decimal number, which would set other permissions than its digits say: put the mode in quotes where it is written, as in "0644"`;
}
