// ---- numbers ----

function number(n) {
  if (n >= 100 || Number.isInteger(n)) return Math.round(n).toLocaleString("en");
  return String(Number(n.toFixed(n >= 10 ? 1 : 2)));
}

const counted = (n, one, many = one + "s") => `${number(n)} ${n === 1 ? one : many}`;

function bytes(n) {
  const units = ["B", "KB", "MB", "GB", "TB"];
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return (i === 0 ? n : n.toFixed(n < 10 ? 1 : 0)) + " " + units[i];
}

function microseconds(us) {
  if (us < 1000) return number(us) + " µs";
  if (us < 1e6) return (us / 1000).toFixed(us < 10000 ? 1 : 0) + " ms";
  return (us / 1e6).toFixed(1) + " s";
}

function duration(ms) {
  const s = Math.floor(ms / 1000);
  if (s < 60) return s + " s";
  if (s < 3600) return Math.floor(s / 60) + " min" + (s % 60 ? " " + s % 60 + " s" : "");
  if (s < 86400) return Math.floor(s / 3600) + " h " + Math.floor(s / 60) % 60 + " min";
  return Math.floor(s / 86400) + " d " + Math.floor(s / 3600) % 24 + " h";
}

function sum(list) { return list.reduce((a, b) => a + b, 0); }

// Estimates the time within which the fraction `part` of the operations ended. Interpolates linearly within a bucket.
function quantile(buckets, bounds, part) {
  const wanted = part * sum(buckets);
  let seen = 0;
  if (wanted === 0) return null;
  for (let i = 0; i < bounds.length; i++) {
    if (seen + buckets[i] >= wanted) {
      const from = i ? bounds[i - 1] : 0;
      return from + (bounds[i] - from) * (wanted - seen) / buckets[i];
    }
    seen += buckets[i];
  }
  return bounds[bounds.length - 1];
}
