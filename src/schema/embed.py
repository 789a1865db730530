"""Makes a file a C string: embed.py FILE NAME OUTPUT."""
import sys

source, name, output = sys.argv[1:]
with open(source, encoding="ascii") as text, open(output, "w", encoding="ascii") as out:
    out.write(f"extern const char {name}[];\nconst char {name}[] =")
    for line in text:
        escaped = line.rstrip("\n").replace("\\", "\\\\").replace('"', '\\"').replace("\t", "\\t")
        out.write(f'\n\t"{escaped}\\n"')
    out.write(";\n")
