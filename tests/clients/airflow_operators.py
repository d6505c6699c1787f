"""Airflow's two operators, against what `program` in tests/sdk/transfers.py has started."""

import os
from datetime import UTC, datetime

import boto3

os.environ["AIRFLOW_HOME"] = os.getcwd()

from airflow.providers.amazon.aws.transfers.dynamodb_to_s3 import DynamoDBToS3Operator
from airflow.providers.amazon.aws.transfers.s3_to_dynamodb import S3ToDynamoDBOperator

db = boto3.client("dynamodb", endpoint_url=os.environ["AWS_ENDPOINT_URL_DYNAMODB"])


def export(**more):
    DynamoDBToS3Operator(
        task_id="export",
        source_aws_conn_id=None,
        dynamodb_table_name="things",
        s3_bucket_name="lake",
        point_in_time_export=True,
        check_interval=1,
        **more,
    ).execute({})
    return db.describe_export(ExportArn=db.list_exports()["ExportSummaries"][0]["ExportArn"])["ExportDescription"]


items = db.scan(TableName="things")["Items"]
full = export(export_time=datetime.now(UTC))
db.delete_item(TableName="things", Key={name: items[0][name] for name in "ps"})
period = {"ExportType": "INCREMENTAL_EXPORT", "IncrementalExportSpecification": {"ExportFromTime": full["ExportTime"]}}
assert export(export_table_to_point_in_time_kwargs=period)["ItemCount"] == 1

table = db.describe_table(TableName="things")["Table"]
for name in ["copy", "things"]:
    S3ToDynamoDBOperator(
        task_id="import",
        aws_conn_id=None,
        s3_bucket="lake",
        s3_key=full["ExportManifest"].replace("manifest-summary.json", "data/"),
        dynamodb_table_name=name,
        use_existing_table=name == "things",
        dynamodb_key_schema=table["KeySchema"],
        dynamodb_attributes=table["AttributeDefinitions"],
        import_table_kwargs={"InputCompressionType": "GZIP"},
        check_interval=1,
    ).execute({})
    assert db.scan(TableName=name)["Items"] == items
