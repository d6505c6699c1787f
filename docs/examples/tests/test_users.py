import subprocess


def users_in(db):
    return db.create_table(
        TableName="Users",
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
        AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    )


def test_a_user_is_stored(db):
    users = users_in(db)
    users.put_item(Item={"id": "alice", "city": "Oslo"})
    assert users.get_item(Key={"id": "alice"})["Item"]["city"] == "Oslo"


def test_users_outlive_a_node(five_nodes):
    users = users_in(five_nodes)
    for number in range(20):
        users.put_item(Item={"id": f"user-{number}"})
    subprocess.run(["dynamo", "local", "kill-node", "node-1"], check=True)
    users.put_item(Item={"id": "alice"})
    assert users.scan(ConsistentRead=True)["Count"] == 21
