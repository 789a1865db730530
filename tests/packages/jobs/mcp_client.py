"""Runs the official MCP client for Python. The command-line arguments are the command that starts the server.

Each input line is a JSON array: [timeout in seconds, list of payments]. The tool "pay" is called for all those payments
at once. Each output line is a JSON array of the texts that the language model would see, one for each call.
"""
import asyncio
import json
import os
import sys

from mcp import Client, MCPError, StdioServerParameters, stdio_client
from mcp.types import REQUEST_TIMEOUT


async def pay(client, arguments, seconds):
    try:
        result = await client.call_tool("pay", arguments, read_timeout_seconds=seconds)
    except MCPError as error:
        return "timeout" if error.code == REQUEST_TIMEOUT else f"protocol error: {error}"
    return "error: " * result.is_error + "".join(part.text for part in result.content)


async def main():
    server = StdioServerParameters(command=sys.argv[1], args=sys.argv[2:], env=dict(os.environ))
    async with Client(stdio_client(server)) as client:
        while line := await asyncio.to_thread(sys.stdin.readline):
            seconds, calls = json.loads(line)
            seen = await asyncio.gather(*(pay(client, arguments, seconds) for arguments in calls))
            # Make one more round trip, so that the server has read the cancellations of any calls that timed out.
            await client.list_tools()
            print(json.dumps(seen), flush=True)


asyncio.run(main())
