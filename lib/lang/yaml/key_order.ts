// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The order in which go-yaml v4 writes the keys of a map.
 *
 * @module
 */

const LETTER = /\p{L}/u;
const DIGIT = /\p{Nd}/u;

/** The value (0 if empty) and the length of the run of ASCII digits that starts at `from`. */
function digitRun(text: string, from: number): { value: bigint; length: number } {
  let end = from;
  while (isDigit(text.charCodeAt(end))) end++;
  return { value: end === from ? 0n : BigInt(text.slice(from, end)), length: end - from };
}

function isDigit(code: number): boolean {
  return code >= 0x30 && code <= 0x39;
}

function startsInsideNumber(text: string, at: number): boolean {
  for (let index = at - 1; index >= 0; index--) {
    const char = text.charAt(index);
    if (!DIGIT.test(char)) return false;
    if (char !== "0") return true;
  }
  return false;
}

/** The index of the first character in which two strings differ. */
function firstDifference(left: string, right: string): number {
  const end = Math.min(left.length, right.length);
  let index = 0;
  while (index < end && left.charCodeAt(index) === right.charCodeAt(index)) index++;
  // Two surrogate pairs can differ only in their second code unit.
  const isInside = index > 0 && index < end && (left.charCodeAt(index) & 0xfc00) === 0xdc00;
  return isInside ? index - 1 : index;
}

/** Compares two keys: letters by code point, numbers inside by their value. */
export function compareKeys(left: string, right: string): number {
  const at = firstDifference(left, right);
  if (at >= left.length || at >= right.length) return left.length - right.length;
  const [xCode = 0, yCode = 0] = [left.codePointAt(at), right.codePointAt(at)];
  const [x, y] = [String.fromCodePoint(xCode), String.fromCodePoint(yCode)];
  const [xLetter, yLetter] = [LETTER.test(x), LETTER.test(y)];
  const byCode = xCode - yCode;
  if (xLetter && yLetter) return byCode;
  if (xLetter !== yLetter) {
    const isAfterDigit = at > 0 && DIGIT.test(left.charAt(at - 1));
    return xLetter === isAfterDigit ? -1 : 1;
  }
  const [xRun, yRun] = [digitRun(left, at), digitRun(right, at)];
  // A zero inside a number is a digit of it, not the start of another one.
  const inside = (x === "0" || y === "0") && startsInsideNumber(left, at);
  const [xValue, yValue] = [numberAfter(inside, xRun), numberAfter(inside, yRun)];
  if (xValue !== yValue) return xValue < yValue ? -1 : 1;
  if (xRun.length !== yRun.length) return xRun.length - yRun.length;
  return byCode;
}

function numberAfter(insideNumber: boolean, run: { value: bigint; length: number }): bigint {
  return insideNumber ? 10n ** BigInt(run.length) + run.value : run.value;
}
