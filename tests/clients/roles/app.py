import os
import time

import boto3
from botocore.exceptions import BotoCoreError, ClientError

session = boto3.Session()
db, table, key = session.client("dynamodb"), os.environ["TABLE"], {"p": {"S": "python"}}
calls, failed, sessions = 0, 0, set()
while True:
    try:
        db.put_item(TableName=table, Item=key)
        db.get_item(TableName=table, Key=key)
        sessions.add(session.get_credentials().access_key)
        calls += 2
    except (BotoCoreError, ClientError) as error:
        failed += 1
        print(error)
    print(f"{calls} calls, {failed} failed, {len(sessions)} sessions", flush=True)
    time.sleep(0.5)
