// Keeps text that users have written from changing how its neighbors look. dom.js applies it to all text of a page.

const mark = String.raw`[\p{Mn}\p{Me}]`;

/** Controls of direction and line breaks, a combining mark without a letter, and any after the third, which would cover other lines. */
const disruptive = new RegExp(
  String.raw`[\p{Bidi_Control}\p{Zl}\p{Zp}\u206a-\u206f\ufff9-\ufffb]|${mark}(?<=(?:^|")${mark}|(?:${mark}\p{Cf}*){3}${mark})`,
  "gu",
);

/** The blocks of the scripts that are written from right to left. */
const rightToLeft = String.raw`[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc\u{10800}-\u{10fff}\u{1e800}-\u{1efff}]`;

/** A phrase ends at a quote or a line break, so that it stays within one string of JSON. */
const phrase = new RegExp(String.raw`(${rightToLeft}(?:[^"\t\n\r]*${rightToLeft})?)`, "u");

/** Writes disruptive characters as JSON escapes, as the server's readable.Escape does. @param {string} text */
export const escapeText = (text) =>
  text.replace(disruptive, (found) => found.split("").map((unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`).join(""));

/**
 * Splits text so that each odd part is a phrase that runs from right to left. Unless it is isolated, a browser moves the numbers and
 * punctuation beside it to its other side.
 * @param {string} text
 */
export const splitByDirection = (text) => text.split(phrase);
