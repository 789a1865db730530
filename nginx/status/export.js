// ---- the admin page: keys as a spreadsheet ----

// It is XLSX (ECMA-376), because CSV has no types: a spreadsheet would run the key "=1+1", and make a number of "007".

const EXPORTED = ["client_key", "label", "caller", "request_id", "trace_id", "sent_at", "in_doubt_since", "cause", "attempt", "backend", "gateway", "id", "etag"];

function crc32(data) {
  let crc = ~0;
  for (const byte of data) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  }
  return ~crc;
}

const uint16 = value => [value & 0xff, (value >>> 8) & 0xff];
const uint32 = value => [...uint16(value), ...uint16(value >>> 16)];
const zeros = count => Array(count).fill(0);

// Returns the pieces of an uncompressed ZIP archive.  files: texts by their paths.
function zip(files) {
  const LOCAL_HEADER = 0x04034b50, DIRECTORY_ENTRY = 0x02014b50, DIRECTORY_END = 0x06054b50, VERSION = 20, JANUARY_1980 = 0x21;
  const pieces = [], directory = [], encoder = new TextEncoder(), count = Object.keys(files).length;
  let offset = 0;
  for (const [path, text] of Object.entries(files)) {
    const name = encoder.encode(path), data = encoder.encode(text), size = uint32(data.length);
    const common = [uint16(VERSION), zeros(6), uint16(JANUARY_1980), uint32(crc32(data)), size, size, uint16(name.length), zeros(2)].flat();
    const header = Uint8Array.of(...uint32(LOCAL_HEADER), ...common, ...name);
    directory.push(...uint32(DIRECTORY_ENTRY), ...uint16(VERSION), ...common, ...zeros(10), ...uint32(offset), ...name);
    pieces.push(header, data);
    offset += header.length + data.length;
  }
  const end = [uint32(DIRECTORY_END), zeros(4), uint16(count), uint16(count), uint32(directory.length), uint32(offset), zeros(2)].flat();
  return [...pieces, Uint8Array.of(...directory, ...end)];
}

// XLSX encodes the characters that XML forbids as _xHHHH_. So literal text of that form must be escaped too.
function textCell(text) {
  const escaped = text
    .replace(/[\0-\x08\x0b-\x1f\ufffe\uffff]|_(?=x[0-9a-fA-F]{4})/g, sign => `_x${sign.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}_`)
    .replace(/[&<>]/g, sign => `&#${sign.charCodeAt(0)};`);
  return `<c t="inlineStr" s="1"><is><t xml:space="preserve">${escaped}</t></is></c>`;
}

function workbook(rows) {
  const SCHEMAS = "http://schemas.openxmlformats.org", TYPE = "application/vnd.openxmlformats-officedocument.spreadsheetml";
  const MAIN = `${SCHEMAS}/spreadsheetml/2006/main`, RELATIONS = `${SCHEMAS}/officeDocument/2006/relationships`;
  const TEXT_FORMAT = 49;  // such a cell stays text when it is edited
  const relations = targets => `<Relationships xmlns="${SCHEMAS}/package/2006/relationships">
    ${Object.entries(targets).map(([type, path]) => `<Relationship Id="${type}" Type="${RELATIONS}/${type}" Target="${path}"/>`).join("")}
  </Relationships>`;
  return new Blob(zip({
    "[Content_Types].xml": `<Types xmlns="${SCHEMAS}/package/2006/content-types">
      <Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>
      <Override PartName="/xl/workbook.xml" ContentType="${TYPE}.sheet.main+xml"/>
      <Override PartName="/xl/styles.xml" ContentType="${TYPE}.styles+xml"/>
      <Override PartName="/xl/worksheets/sheet1.xml" ContentType="${TYPE}.worksheet+xml"/>
    </Types>`,
    "_rels/.rels": relations({officeDocument: "xl/workbook.xml"}),
    "xl/_rels/workbook.xml.rels": relations({worksheet: "worksheets/sheet1.xml", styles: "styles.xml"}),
    "xl/workbook.xml": `<workbook xmlns="${MAIN}" xmlns:r="${RELATIONS}">
      <sheets><sheet name="Keys in doubt" sheetId="1" r:id="worksheet"/></sheets>
    </workbook>`,
    "xl/styles.xml": `<styleSheet xmlns="${MAIN}">
      <fonts><font><sz val="11"/><name val="Calibri"/></font></fonts>
      <fills><fill><patternFill patternType="none"/></fill></fills>
      <borders><border/></borders>
      <cellStyleXfs><xf/></cellStyleXfs>
      <cellXfs><xf/><xf numFmtId="${TEXT_FORMAT}" applyNumberFormat="1"/></cellXfs>
      <cellStyles><cellStyle name="Normal" xfId="0" builtinId="0"/></cellStyles>
    </styleSheet>`,
    "xl/worksheets/sheet1.xml": `<worksheet xmlns="${MAIN}">
      <cols><col min="1" max="${rows[0].length}" width="36" customWidth="1"/></cols>
      <sheetData>${rows.map(row => `<row>${row.map(textCell).join("")}</row>`).join("")}</sheetData>
    </worksheet>`,
  }), {type: `${TYPE}.sheet`});
}

const download = Object.assign(element("a"), {download: "keys-in-doubt.xlsx"});

at("export").addEventListener("click", () => {
  const keys = selected.size ? [...selected.values()] : matchingKeys();
  const rows = keys.map(key => EXPORTED.map(name => (name === "caller" ? callerOf(key) : String(key[name] ?? ""))));
  URL.revokeObjectURL(download.href);
  download.href = URL.createObjectURL(workbook([EXPORTED, ...rows]));
  download.click();
});
